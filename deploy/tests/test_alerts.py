"""The alerts last as long as an outage, tell ensembles apart, need no Kubernetes, and ignore a healthy load.

Each test gives series to `promtool test rules`, and names all alerts that must fire at some points in time.
The files *alerts.yaml test the thresholds and texts of single alerts.
"""

import json
import pathlib
import shutil
import subprocess

import pytest

RULES = pathlib.Path(__file__).resolve().parents[1] / "helm/oxkeeper/files/rules.yaml"
GIB = 1 << 30
FIRING = 'group by (alertname, namespace) (ALERTS{alertstate="firing"})'

#: A large member under heavy load, with a sample each minute. It answers 20,000 reads and as many writes a second.
BUSY = {
    "up": "1x30",
    "quorum_size": "3x30",
    "uptime": "1+60000x30",
    "outstanding_requests": "900x30",
    "readlatency_count": "0+1200000x30",
    "updatelatency_count": "0+1200000x30",
    'write_latency_seconds_bucket le="0.065536"': "0+1199000x30",
    'write_latency_seconds_bucket le="0.262144"': "0+1200000x30",
    'write_latency_seconds_bucket le="+Inf"': "0+1200000x30",
    "snapshottime_sum": "0+40000x30",
    "log_thread_hold_seconds_max": "0.3x30",
    "num_alive_connections": "8000x30",
    "connection_rejected": "0x5 3x25",
    "connection_drop_count": "0x30",
    "op_count_total": "0+2400000x30",
    'failed_requests_per_error key="NoNode"': "0+900000x30",
    'failed_requests_per_error key="NoAuth"': "0+2000x30",
    "sessions_expired_total": "0+10x30",
    "unplanned_elections_total": "0x5 1x25",
    "unplanned_restarts_last_hour": "1x30",
    "shared_settings_checksum": "7x60",
    "backup_settings_checksum": "8x60",
    "open_file_descriptor_count": "8100x30",
    "max_file_descriptor_count": "65536x30",
    "znode_count": "10000000x30",
    "watch_count": "2000000x30",
    "approximate_data_size": f"{2 * GIB}x30",
    'memory_bytes key="tree"': f"{3 * GIB}x30",
    'memory_bytes key="watches"': f"{GIB // 2}x30",
    'jvm_memory_bytes_used area="heap"': f"{4 * GIB}x30",
    'jvm_memory_bytes_max area="heap"': f"{8 * GIB}x30",
    'disk_free_bytes key="data"': f"{40 * GIB}x30",
    'disk_free_bytes key="log"': f"{40 * GIB}x30",
    'disk_used_bytes key="data"': f"{100 * GIB}x30",
    'disk_used_bytes key="log"': f"{100 * GIB}x30",
    # Much of this file system is reserved.
    'disk_total_bytes key="log"': f"{250 * GIB}x30",
}
LEADER = {"leader_uptime": "1+60000x30", "synced_followers": "2x30"}


def target(metrics, **labels):
    """The series of one scrape target. A key of `metrics` is a name, and optionally a label after a space."""
    common = [f'{label}="{value}"' for label, value in ({"job": "zk"} | labels).items()]
    series = []
    for key, values in metrics.items():
        name, *own = key.split()
        series.append({"series": f"{name}{{{', '.join(common + own)}}}", "values": values})
    return series


def ensemble(*members, **labels):
    """The series of members on hosts, which have no label `pod`."""
    return [one for at, metrics in enumerate(members, 1) for one in target(metrics, instance=f"zk{at}:7000", **labels)]


@pytest.fixture
def check(tmp_path):
    """Checks that exactly the given alerts fire at each time, and that all belong to `namespace`."""
    if not shutil.which("promtool"):
        pytest.skip("promtool is not here: `cargo xtask test deploy` installs it")

    def run(series, firing, step="1m", namespace="a", texts=()):
        own = f', namespace="{namespace}"' if namespace else ""
        cases = []
        for time, names in firing.items():
            samples = [{"labels": f'{{alertname="ZooKeeper{name}"{own}}}', "value": 1} for name in names.split()]
            cases.append({"expr": FIRING, "eval_time": time, "exp_samples": samples})
        # A healthy standalone server in the same Prometheus must neither hide an alert nor get one.
        series = series + ensemble({"up": "1x200"}, namespace="healthy")
        test = {"interval": step, "input_series": series, "promql_expr_test": cases, "alert_rule_test": texts}
        file = tmp_path / "test.json"
        file.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": step, "tests": [test]}))
        done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr

    return run


@pytest.mark.parametrize("size", [1, 3])
def test_an_ensemble_that_is_down_stays_critical(check, size):
    member = {"up": "1 0x40"} | ({"quorum_size": f"{size} stale"} if size > 1 else {})
    firing = dict.fromkeys(["12h", "2d", "10d"], "MajorityDown MemberDown")
    check(ensemble(*[member] * size, namespace="a"), firing, step="6h")


def test_an_ensemble_whose_targets_are_gone_stays_critical_until_it_returns(check):
    firing = dict.fromkeys(["12h", "2d", "10d"], "EnsembleMissing") | {"11d": ""}
    check(ensemble({"up": "1 stale _x40 1x10"}, namespace="a"), firing, step="6h")


def test_a_pod_that_is_replaced_is_no_missing_ensemble(check):
    check(ensemble({"up": "1 stale _ 1x10"}, namespace="a"), dict.fromkeys(["1m", "2m", "3m", "9m"], ""))


def test_an_ensemble_that_is_marked_as_removed_for_two_days_is_forgotten(check):
    mark = target({"oxkeeper_ensemble_removed": "_x12 1x8 stale"}, namespace="a")
    firing = {"2d": "EnsembleMissing", "3d": "", "6d": "", "10d": ""}
    check(ensemble({"up": "1 stale"}, namespace="a") + mark, firing, step="6h")


@pytest.mark.parametrize(("up", "after_ten_days"), [("1 0x40", "BackupNoUploader"), ("1 stale", "")])
def test_an_uploader_is_missed_while_it_is_down_and_for_a_week_after_its_removal(check, up, after_ten_days):
    series = ensemble({"up": "1x40"}, namespace="a")
    series += target({"up": up}, job="zk-backup", namespace="a", instance="zk1:7001")
    series += target({"backup_uploading": "1 stale"}, namespace="a", instance="zk1:7001")
    check(series, {"6d": "BackupNoUploader", "10d": after_ten_days}, step="6h")


@pytest.mark.parametrize(
    ("second", "alerts"),
    [
        ({"backup_uploading": "1x30"}, "BackupSeveralUploaders"),
        ({"backup_uploading": "0x12 1x3 0x15"}, ""),
        ({"backup_uploading": "1x30", 'backup_problem key="behind"': "1x30"}, "BackupMemberDisagrees"),
    ],
    ids=["separate stores", "takeover", "cut off from the store"],
)
def test_several_uploaders_of_one_ensemble_are_reported_if_they_last(check, second, alerts):
    uploader = BUSY | LEADER | {"backup_uploading": "1x30", 'backup_problem key="behind"': "0x30"}
    series = ensemble(uploader, BUSY | second, BUSY, namespace="a") + ensemble(uploader, BUSY, BUSY, namespace="b")
    check(series, {"15m": alerts})


def test_healthy_busy_ensembles_raise_nothing(check):
    series = [one for name in "ab" for one in ensemble(BUSY | LEADER, BUSY, BUSY, namespace=name)]
    check(series, dict.fromkeys(["10m", "20m", "30m"], ""))


REFUSING = {
    "guard_refused_writes_total": "0x30",
    "guard_refused_watches_total": "0x22 1x8",
    "guard_refused_sessions_total": "0x30",
}
FAULTS = [
    ("OutstandingRequests", {"readlatency_count": "7x30", "updatelatency_count": "7x30"}),
    # This is 2% of one member's writes, but less than 1% of the ensemble's.
    ("SlowWrites SnapshotsBusy", {'write_latency_seconds_bucket le="0.065536"': "0+1176000x30"}),
    ("MemberNotServing", {"uptime": "1 stale"}),
    ("DigestMismatch", {"digest_mismatches_count": "1x30"}),
    ("DiskSpaceLow", {'disk_free_bytes key="data"': f"{19 * GIB}x30"}),
    ("DiskSpaceLow DiskAlmostFull", {'disk_free_bytes key="log"': f"{4 * GIB}x30"}),
    ("DiskAlmostFull", {'disk_free_bytes key="log"': f"{GIB // 9}x30", 'disk_used_bytes key="log"': f"{GIB // 4}x30"}),
    ("DiskStalled", {"disk_probe_pending_seconds": "0+60x30"}),
    ("DiskStalled", {"log_thread_hold_seconds_max": "0+60x30"}),
    ("ManyConnections ConnectionsRefused", {"connection_rejected": "0+5x30"}),
    ("ManyConnections", {"connection_rejected_total": "0+5x30"}),
    ("ConnectionsRefused", {"connection_drop_count": "0x22 50x8"}),
    ("Memory", {"memory_used_bytes": "90x30", "memory_limit_bytes": "100x30"}),
    ("GuardMemory", {"guard_memory_level": "1x30"}),
    ("GuardRefusals", REFUSING | {"guard_enforcing": "1x30"}),
    ("", REFUSING | {"guard_enforcing": "0x30"}),
    ("LinkBroken", {"unreachable_voters": "1x30"}),
    ("RepeatedElections", {"unplanned_elections_total": "0x22 3x8"}),
    ("RepeatedRejoins", {"unplanned_rejoins_total": "0+1x30"}),
    ("RepeatedRestarts", {"unplanned_restarts_last_hour": "3x30"}),
    ("SessionsExpiring", {"sessions_expired_total": "0x22 2000x8"}),
    ("FailingRequests", {'failed_requests_per_error key="NoAuth"': "0+200000x30"}),
    ("OversizedRequests", {"oversized_requests_total": "0x22 1x8"}),
    ("LargeChildList", {"child_list_max_ratio": "0.8x30"}),
    ("SequenceCounter", {"sequence_number_max": "2100000000x30"}),
    ("ManyDescriptors", {"max_file_descriptor_count": "10000x30"}),
    ("ManyZnodes", {'memory_bytes key="tree"': f"{5 * GIB}x30"}),
    ("MuchData", {'memory_bytes key="tree"': f"{5 * GIB}x30", "approximate_data_size": f"{4 * GIB}x30"}),
    ("ManyWatches", {'memory_bytes key="watches"': f"{3 * GIB}x30"}),
]


@pytest.mark.parametrize(("alerts", "fault"), FAULTS, ids=[alerts for alerts, _ in FAULTS])
def test_the_fault_of_one_busy_host_raises_its_own_alerts(check, alerts, fault):
    check(ensemble(BUSY | LEADER, BUSY, BUSY | fault, namespace="a"), {"25m": alerts})


@pytest.mark.parametrize("checksum", ["shared_settings_checksum", "backup_settings_checksum"])
def test_settings_may_differ_for_the_time_of_a_rollout(check, checksum):
    series = ensemble(BUSY | LEADER, BUSY, BUSY | {checksum: "9x60"}, namespace="a")
    check(series, {"25m": "", "31m": "BackupSettingsDiffer" if "backup" in checksum else "SettingsDiffer"})


def test_a_member_that_is_down_is_no_broken_link(check):
    peer = BUSY | {"unreachable_voters": "1x30"}
    series = ensemble(peer | LEADER | {"synced_followers": "1x30"}, peer, {"up": "0x30"}, namespace="a")
    check(series, {"25m": "MemberDown FollowerMissing"})


def test_a_full_disk_is_still_reported_after_the_server_has_exited(check):
    member = {"up": "1 0x30", 'disk_free_bytes key="log"': "0 stale", 'disk_used_bytes key="log"': f"{GIB} stale"}
    check(ensemble(member, namespace="a"), {"25m": "DiskSpaceLow DiskAlmostFull MemberDown MajorityDown"})


def test_the_kubelet_reports_a_volume_only_if_its_pod_does_not(check):
    volume = {"kubelet_volume_stats_available_bytes": "1x30", "kubelet_volume_stats_capacity_bytes": "10x30"}
    disk = {'disk_free_bytes key="data"': f"_x10 {GIB}x20", 'disk_used_bytes key="data"': f"_x10 {10 * GIB}x20"}
    series = target(volume, job="kubelet", namespace="a", persistentvolumeclaim="datadir-zk-0")
    series += target({"up": "1x30"} | disk, namespace="a", pod="zk-0")
    check(series, {"4m": "", "9m": "VolumeFull", "20m": "DiskSpaceLow"})


def test_hosts_need_no_labels_of_their_own(check):
    alert = {
        "exp_labels": {"job": "zk", "instance": "zk1:7000", "severity": "warning"},
        "exp_annotations": {
            "summary": "zk1:7000 cannot be scraped.",
            "runbook": 'docs/operations.md, "A member does not come back"',
        },
    }
    texts = [{"alertname": "ZooKeeperMemberDown", "eval_time": "9m", "exp_alerts": [alert]}]
    check(ensemble({"up": "0x10"}), {"9m": "MajorityDown MemberDown"}, namespace=None, texts=texts)
