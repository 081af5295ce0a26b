"""The ensemble and the application of each test."""

import pytest

from compat.migration.applications import jvm
from compat.support import harness

#: The usual timing, but with shorter sessions: each failover waits until the session of the killed process expires.
SETTINGS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "maxSessionTimeout": 12000}


@pytest.fixture
def group(kinds, tmp_path):
    return harness.Ensemble(kinds, tmp_path, SETTINGS).start()


@pytest.fixture
def launch(group, tmp_path):
    """Installs and starts an application, given its class, and ends its processes after the test."""
    launched = []

    def start(application_class):
        application = application_class(tmp_path, jvm.install(application_class.__name__.lower()), group)
        launched.append(application)
        application.start()
        return application

    yield start
    for application in launched:
        for process in application.processes:
            process.end()
            print(f"--- the end of {process.log}\n{process.tail()}")
        application.viewer.stop()
        application.viewer.close()
