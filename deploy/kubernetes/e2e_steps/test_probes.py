"""Which failed liveness probes count against a server."""

import unittest

from .probes import liveness_failures

FAILED, DELETED = "Liveness probe failed: ", "Stopping container zk"


def failures(*events):
    """Each event is a pod's uid, a second and a message. Only the pods `a` and `b` are judged."""
    items = [
        {"involvedObject": {"uid": uid, "name": uid}, "firstTimestamp": f"2026-01-01T00:00:0{second}Z", "message": text}
        for uid, second, text in events
    ]
    return liveness_failures(items, {"a", "b"})


class LivenessFailures(unittest.TestCase):
    def test_a_failure_of_a_running_server_counts(self):
        for other in (("a", 2, DELETED), ("b", 0, DELETED), ("a", 1, "Container zk failed liveness probe")):
            self.assertEqual(failures(("a", 1, FAILED), other), [f"a: {FAILED}"])

    def test_a_probe_that_the_deletion_of_its_pod_has_interrupted_does_not_count(self):
        self.assertEqual(failures(("a", 1, FAILED), ("a", 1, DELETED)), [])

    def test_other_pods_do_not_count(self):
        self.assertEqual(failures(("c", 1, FAILED)), [])
