"""python3 -m compat.migration.applications: see the package."""

import argparse
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from compat.migration.applications.curator import Curator
from compat.migration.applications.hbase import HBase
from compat.migration.applications.jvm import install
from compat.migration.applications.kafka import Kafka
from compat.migration.applications.migration import OURS, PATIENCE_S, stages, unlike
from compat.migration.applications.solr import Solr
from compat.support import harness

APPLICATIONS = {"kafka": Kafka, "curator": Curator, "solr": Solr, "hbase": HBase}
#: As most run them; the harness' own are for short tests.
LIMITS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5}


def arguments():
    parser = argparse.ArgumentParser(prog="compat.migration.applications", description=__doc__)
    parser.add_argument("application", choices=APPLICATIONS)
    parser.add_argument("--apache", default="apache-3.9.7", choices=[kind for kind in harness.KINDS if kind != OURS])
    parser.add_argument("--kill", action="store_true", help="end each server by SIGKILL before its program changes")
    parser.add_argument("--keep", action="store_true", help="keep all directories and logs")
    return parser.parse_args()


def run(application, group, kill):
    """Takes the application through all stages; returns what went wrong."""
    application.start()
    for number, stage in enumerate(stages(group, kill)):
        print(f"{number}: {stage}", flush=True)
        application.work(number)
    figures, problems = application.end()
    for name, value in figures.items():
        print(f"{name}: {value}")
    return problems + unlike(group)


def show_sessions(application):
    """What the logs of its processes say: a session that lives on connects once for each server that it lost."""
    for process in application.processes:
        connected, ended = process.sessions()
        for session, times in connected.items():
            print(f"{process.name}: session {session} connected {times} times")
        for line in ended:
            print(f"{process.name}: {line[:200]}")


def main():
    args = arguments()
    name = args.application
    if reason := harness.unavailable(OURS) or harness.unavailable(args.apache):
        sys.exit(reason)
    # So that whoever ends this program ends what it started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended by SIGTERM"))
    classpath = install(name)
    directory = Path(tempfile.mkdtemp(prefix=f"migration-{name}-"))
    application, problems = None, ["it did not come to its end"]
    try:
        group = harness.Ensemble([args.apache] * 3, directory, LIMITS).start(PATIENCE_S)
        application = APPLICATIONS[name](directory, classpath, group)
        problems = run(application, group, args.kill)
        show_sessions(application)
    finally:
        for process in application.processes if application else []:
            process.end()
        harness.end_all()
        if problems:
            print("; ".join(problems))
        if problems or args.keep:
            print(f"all logs are in {directory}")
        else:
            shutil.rmtree(directory)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
