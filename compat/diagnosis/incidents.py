"""Stages incidents, and measures the seconds until `oxkeeper status`, the console and the alerts name each.

Every incident has an ensemble of its own, which must have no finding before the fault.
"""

import argparse
import fnmatch
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from compat.diagnosis import faults, prometheus
from compat.diagnosis.scene import Scene
from compat.support import harness
from compat.support.report import progress, table

LIMIT_S = 150


class Incident(NamedTuple):
    fault: Callable[[Scene], faults.Steps]
    kind: str
    severity: str
    #: None if Prometheus cannot see the incident.
    alert: str | None
    #: The other kinds that are true during the incident. Any further kind is a false finding.
    also: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        return self.fault.__name__.replace("_", "-")


_ELECTING = ("member-not-serving", "no-quorum", "follower-missing")
INCIDENTS = [
    Incident(faults.killed_follower, "member-down", "problem", "MemberDown"),
    Incident(faults.frozen_follower, "member-unreachable", "problem", "MemberDown", ("follower-missing",)),
    Incident(faults.frozen_leader, "member-unreachable", "problem", "MemberDown", _ELECTING),
    Incident(faults.killed_majority, "no-quorum", "problem", "MajorityDown", ("member-down", *_ELECTING)),
    Incident(faults.firewall_between_followers, "broken-link", "problem", "LinkBroken"),
    Incident(faults.election_storm, "repeated-elections", "problem", "RepeatedElections", _ELECTING),
    Incident(faults.crash_loop, "repeated-restarts", "problem", "RepeatedRestarts"),
    Incident(faults.flapping_follower, "repeated-rejoins", "problem", "RepeatedRejoins"),
    Incident(faults.wrong_quorum_port, "settings-differ", "warning", None),
    Incident(faults.full_memory, "memory-full", "problem", "Memory", ("slow-disk", "disk-low")),
    Incident(faults.guarded_leak, "guard-memory", "problem", "GuardRefusals", ("slow-disk", "disk-low", "memory-full")),
    Incident(faults.filling_disk, "disk-low", "warning", "DiskSpaceLow"),
    Incident(faults.full_data_disk, "disk-full", "problem", "DiskAlmostFull"),
    Incident(faults.full_log_disk, "disk-full", "problem", "DiskAlmostFull"),
    Incident(faults.no_inodes, "disk-full", "problem", None),
    Incident(faults.slow_fsync, "slow-disk", "problem", "SlowLog"),
    Incident(faults.stalled_disk, "stalled-disk", "problem", "DiskStalled", ("member-not-serving", "awaits-disk")),
    Incident(faults.expiring_sessions, "expired-sessions", "problem", "SessionsExpiring"),
    Incident(faults.connection_leak, "refused-connections", "problem", "ConnectionsRefused"),
    Incident(faults.few_descriptors, "descriptors", "problem", "ManyDescriptors"),
    Incident(faults.denied_requests, "failing-requests", "problem", "FailingRequests"),
    Incident(faults.other_super_password, "settings-differ", "warning", None),
    Incident(faults.other_max_buffer, "settings-differ", "warning", "SettingsDiffer"),
    Incident(
        faults.other_backup_retention, "settings-differ", "warning", "BackupSettingsDiffer", ("backup-policy-differs",)
    ),
    Incident(faults.full_backup_store, "backup-behind", "problem", "BackupStalled", ("backup-failing",)),
    Incident(faults.expiring_certificate, "certificate-expiry", "problem", "CertificateEnds"),
    Incident(faults.ending_sequence_counter, "sequence-counter", "warning", "SequenceCounter"),
    Incident(faults.oversized_request, "oversized-request", "warning", "OversizedRequests"),
    Incident(faults.large_child_list, "large-child-list", "warning", "LargeChildList"),
]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--only", nargs="+", default=["*"], help="patterns for the names of the incidents")
    parser.add_argument("--jobs", type=int, default=3, help="the number of incidents that run at a time")


def _measure(incident: Incident, scene: Scene) -> list[str]:
    """Returns the seconds from the start of the fault until each of the three surfaces shows it."""

    def in_status() -> bool:
        found = scene.status()
        assert found.keys() <= {incident.kind, *incident.also}, f"status has a false finding: {found}"
        return found.get(incident.kind, {}).get("severity") == incident.severity

    surfaces = {"status": in_status, "console": lambda: incident.kind in scene.overview()}
    if incident.alert:
        surfaces["alerts"] = lambda: incident.alert in scene.prometheus.alerts("pending", "firing")
    steps = incident.fault(scene)
    next(steps)
    scene.start()
    harness.until(lambda: not any(shows() for shows in surfaces.values()), 10, "nothing is wrong before the fault")
    began, seconds = time.monotonic(), dict[str, str]()
    while silent := surfaces.keys() - seconds.keys():
        assert time.monotonic() - began < LIMIT_S, f"it is missing from {silent}; status has {scene.status()}"
        next(steps, None)
        time.sleep(0.5)
        for name, shows in surfaces.items():
            if shows():
                seconds.setdefault(name, f"{time.monotonic() - began:.0f}")
    return [seconds.get(name, "-") for name in ("status", "console", "alerts")]


def run(arguments: argparse.Namespace, directory: Path) -> None:
    def stage(incident: Incident) -> list[str] | None:
        try:
            with Scene(directory / incident.name) as scene:
                seconds = _measure(incident, scene)
        except Exception:
            progress(f"{incident.name} has failed:\n{traceback.format_exc()}")
            return None
        alert = f"{incident.alert} ({prometheus.delay_of(incident.alert)})" if incident.alert else "none"
        return [incident.name, incident.kind, incident.severity, *seconds, alert]

    chosen = [it for it in INCIDENTS if any(fnmatch.fnmatch(it.name, pattern) for pattern in arguments.only)]
    assert chosen, "no incident has such a name"
    with ThreadPoolExecutor(arguments.jobs) as pool:
        rows = list(pool.map(stage, chosen))
    header = ["incident", "kind", "severity", "status", "console", "alert pending", "alert (fires after)"]
    table("Seconds from the start of the fault until it is shown.", header, filter(None, rows))
    assert all(rows), f"{rows.count(None)} of {len(rows)} incidents were not diagnosed"
