"""Finds the liveness probes that a running server has failed, in the events of its pod."""

from collections.abc import Collection, Sequence
from typing import Any


def liveness_failures(events: Sequence[dict[str, Any]], uids: Collection[str]) -> list[str]:
    """The failed probes of these pods, without those that the deletion of their pod has interrupted."""
    events = [event for event in events if event["involvedObject"].get("uid") in uids and "message" in event]
    # A restart after failed probes has another message, so only the deletion of a pod counts here.
    deleted_at = {
        event["involvedObject"]["uid"]: event["firstTimestamp"]
        for event in events
        if event["message"].startswith("Stopping container")
    }
    failures = []
    for event in events:
        pod, message = event["involvedObject"], event["message"]
        deleted = deleted_at.get(pod["uid"])
        if message.startswith("Liveness") and (deleted is None or event["firstTimestamp"] < deleted):
            failures.append(f"{pod['name']}: {message}")
    return failures
