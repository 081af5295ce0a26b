"""Every fault that ends or endangers a backup reaches the log, `status` and a metric."""

import time

import pytest

from compat.backup.faults import FAULTS, Scene
from compat.backup.site import LIMIT_S
from compat.support import harness


@pytest.mark.slow(but="missing-mount")
@pytest.mark.parametrize("name", FAULTS, ids=lambda name: name.replace(" ", "-"))
def test_a_fault_is_reported(name, tmp_path):
    scene = Scene(FAULTS[name], tmp_path, interval_ms=300)
    missing = scene.checks()

    def is_reported():
        scene.write()
        time.sleep(0.1)
        # One place at a time, so that the costly `status` runs last.
        place = next(iter(missing))
        if missing[place]():
            del missing[place]
        return not missing

    with scene.running():
        scene.inject()
        harness.until(is_reported, LIMIT_S, lambda: f"{list(missing)}\n{scene.status()}\n{scene.warnings()}")
        if name in ("missing mount", "store too slow for a snapshot"):
            harness.until(lambda: "Backup: not restorable." in scene.status(), LIMIT_S, scene.status)
