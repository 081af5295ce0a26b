"""A request that fails with NoAuth leaves an event with the reason."""

import pytest

from compat.admin.controls import run, start_one, start_three
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.sessions import connect

OWN = [wire.ACL(wire.ALL, "digest", wire.digest_id(b"app:pw"))]
REQUESTS = [
    (wire.get_data("/app"), "READ", "/app"),
    (wire.get_acl("/app/a"), "READ or ADMIN", "/app/a"),
    (wire.multi_read([wire.get_data("/"), wire.get_children("/app/a")]), "READ", "/app/a"),
    (wire.create("/app/b"), "CREATE", "/app"),
    (wire.delete("/app/a"), "DELETE", "/app"),
    (wire.set_acl("/app/a"), "ADMIN", "/app/a"),
    (wire.multi([wire.set_data("/"), wire.set_data("/app/a")]), "WRITE", "/app/a"),
]


def protect(server):
    with connect(server, b"app:pw") as owner:
        for path in ("/app", "/app/a"):
            owner.call(*wire.create(path, acl=OWN)).ok()


def denials(where, count, **options):
    def listed():
        events = run(where, "events", "-o", "json", **options).json["events"]
        found = [it for it in events if it["kind"] == "no_auth"]
        return found if len(found) >= count else None

    return harness.until(listed, 30, f"{count} events are listed")


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_the_event_has_the_path_the_permission_and_the_identities(tmp_path, role):
    members = start_three(tmp_path)
    server = members.leader() if role == "leader" else members.followers()[0]
    protect(server)
    for number, (request, _, _) in enumerate(REQUESTS):
        with connect(server, f"user{number}:secret".encode()) as client:
            client.call(*request)
    events = denials(members, len(REQUESTS))
    for number, (_, permission, path) in enumerate(REQUESTS):
        [event] = [it for it in events if it["detail"].endswith(f"are ip:127.0.0.1, digest:user{number}.")]
        assert event["path"] == path and f'lacks {permission} on "{path}"' in event["detail"]
    public = str(denials(members, len(REQUESTS), auth="digest:other:x"))
    assert "needs CREATE" in public and "/app" not in public and "user0" not in public
    log = "".join(it.log_text() for it in members)
    assert 'lacks CREATE on "/app"' in log
    assert not any(it in log + str(events) for it in ("secret", wire.digest_id(b"user0:secret")))


def test_a_flood_is_limited_and_leaves_room_for_another_client(tmp_path):
    server = start_one(tmp_path)
    protect(server)
    with connect(server) as noisy, connect(server, b"bob:pw") as other:
        noisy.call_all([request for request, _, _ in REQUESTS] * 100)
        assert other.call(*wire.exists("/app")).err == wire.NO_AUTH
    events = denials(server, 5)
    assert len(events) == 5 and "digest:bob" in events[-1]["detail"]
