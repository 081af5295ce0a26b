"""The driver programs, and their sessions."""

import pytest

from compat.native_clients import drivers


@pytest.fixture(scope="session", params=["c", "go"])
def program(request, tmp_path_factory):
    """The driver of each library."""
    build = {"c": drivers.build_c, "go": drivers.build_go}[request.param]
    return build(tmp_path_factory.mktemp(request.param) / "driver")


@pytest.fixture(scope="session")
def secure_program(tmp_path_factory):
    """The driver of the C client with TLS and SASL."""
    return drivers.build_secure_c(tmp_path_factory.mktemp("secure-c") / "driver")


@pytest.fixture
def launch():
    """Starts drivers that are killed at the end of the test."""
    started = []

    def start(*arguments):
        started.append(drivers.Driver(*arguments))
        return started[-1]

    yield start
    for driver in started:
        driver.kill()
