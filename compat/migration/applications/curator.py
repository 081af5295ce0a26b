"""Recipes of Apache Curator: locks, leaders, counters, caches and persistent nodes."""

import time

from compat.migration.applications.jvm import Jvm

STAGE_S = 5
#: Figures that must be 0.
WRONG = (
    "locked by two",
    "writes under the lock lost",
    "two leaders",
    "same number twice",
    "persistent nodes absent",
    "caches unlike the tree",
    "sessions lost",
    "sessions changed",
    "failures",
)


class Curator:
    def __init__(self, directory, classpath, group):
        quiet = "-Dorg.slf4j.simpleLogger.showDateTime=true"
        self.load = Jvm(directory, "recipes", [quiet, "-cp", classpath, "CuratorLoad", group.hosts])
        self.processes = [self.load]

    def start(self):
        self.load.start()

    def work(self, _stage):
        time.sleep(STAGE_S)
        print(" ", self.load.ask("figures"), flush=True)

    def end(self):
        """The figures at the end, and what is wrong with them."""
        figures = dict(pair.split("=") for pair in self.load.ask("end").split("; "))
        return figures, [f"{name}: {figures[name]}" for name in WRONG if figures[name] != "0"]
