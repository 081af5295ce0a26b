"""The way of three servers from one kind to another and back."""

import time

from kazoo.retry import KazooRetry

from compat.support.clients import Clients, differences, walk

OURS = "oxkeeper"
#: How long anything may take that should be done soon: machines may do much beside it.
PATIENCE_S = 300
LOOKS = 10


def stages(group, kill):
    """Names each stage as it begins: at first all are Apache's, then one more is ours, then one less."""
    yield described(group)
    for kind in (OURS, group[0].kind):
        # The leader comes last, so that there is one election for each direction.
        for server in sorted(group, key=lambda server: server is group.leader()):
            began = time.monotonic()
            if kill:
                server.kill()
            else:
                server.stop(PATIENCE_S)
            server.kind = kind
            server.start()
            group.wait_serving(PATIENCE_S)
            yield f"{described(group)}, {time.monotonic() - began:.1f} s for server {server.sid}"


def unlike(group):
    """What the servers' trees differ in; sessions may still end while they are read, so more than one look is taken."""
    clients = Clients()
    viewers = [clients.open(server) for server in group]
    for _ in range(LOOKS):
        first, *others = [walk(viewer) for viewer in viewers]
        found = [difference for other in others for difference in differences(first, other)]
        if not found:
            break
        time.sleep(1)
    clients.close()
    return [f"the servers' trees differ: {difference}" for difference in found]


def described(group):
    ours = sum(server.kind == OURS for server in group)
    return f"{ours} of {len(group.servers)} ours, a server of {group.leader().kind} leads"


def viewer(group):
    """A client of the ensemble; what it calls by way of `retry` outlasts a lost connection."""
    return Clients().open(group, command_retry=KazooRetry(max_tries=-1, delay=0.05, backoff=1))
