"""How long clients wait while members change, how soon readers are served without a quorum, what a local session costs.

    compat/.cache/venv/bin/python -m compat.membership.figures oxkeeper [name of a figure...]

Times are given as the median and the range.
Any kind of server will do. The figures are worth something on a machine that does nothing else.
"""

import contextlib
import socket
import tempfile
import time
from pathlib import Path

from compat.availability.servers import PRODUCTION
from compat.membership.group import Group
from compat.support import harness, runner
from compat.support import rawclient as wire
from compat.support.harness import four_letter_word, until
from compat.support.report import spread
from compat.support.sessions import address_of
from compat.support.writers import Writers

TIMES = 20
SESSIONS = 100_000
#: Gaps are looked for from a change to so long after it.
AFTER_S = 0.7


@contextlib.contextmanager
def ensemble(kind, directory, **settings):
    group = Group([kind] * 3, tempfile.mkdtemp(dir=directory), **settings)
    yield group
    group.kill_all()


def gap_ms(writers, since):
    """The longest time since then without an acknowledgement for any writer."""
    time.sleep(max(0, since + AFTER_S - time.monotonic()))
    return 1000 * writers.longest_gap_s(since)


def changes(kind, directory):
    """Longest gap in acknowledged writes, in ms, while a follower leaves and joins; its leader stays."""
    with ensemble(kind, directory) as group:
        line = group.start()[0].member_line()
        with Writers.roaming(group) as writers:
            gaps = []
            for change in [{"leaving": "1"}, {"joining": line}] * (TIMES // 2):
                since = time.monotonic()
                group.reconfig(**change).ok()
                gaps.append(gap_ms(writers, since))
    return spread(gaps, ".0f")


def removed_leaders(kind, directory):
    """The same while the leader is removed and another takes over."""
    with ensemble(kind, directory) as group:
        group.start()
        with Writers.roaming(group) as writers:
            gaps = []
            for _ in range(TIMES):
                leader = group.leader()
                since = time.monotonic()
                with contextlib.suppress(wire.Closed):
                    group.reconfig(leader, leaving=str(leader.sid)).ok()
                gaps.append(gap_ms(writers, since))
                until(lambda: sorted(group.modes()) == ["follower", "follower", "leader"], 30, group.modes)
                assert group.leader() is not leader, f"{leader} leads on"
                group.change(joining=leader.member_line())
    return spread(gaps, ".0f")


def read_only(kind, directory):
    """From the loss of the quorum to the first `ro`, in ms, with a tickTime of 2000: for a follower, then a leader."""
    flags = ["-Dreadonlymode.enabled=true"]
    found = []
    for survivor in (0, 2):
        waits = []
        for _ in range(5):
            with ensemble(kind, directory, **PRODUCTION, localSessionsEnabled="true") as group:
                for server in group:
                    server.jvm_flags += flags
                left = group.start()[survivor]
                for server in group:
                    if server is not left:
                        since = time.monotonic()
                        server.kill()
                until(lambda: four_letter_word(left.client_port, "isro") == "ro", 40, f"{left} is read-only")
                waits.append(1000 * (time.monotonic() - since))
        found.append(spread(waits, ".0f"))
    return "; ".join(found)


def resident(server):
    return int((Path(f"/proc/{server.process.pid}/smaps_rollup").read_text().split("Rss:")[1]).split()[0]) * 1024


def local_sessions(kind, directory):
    """Bytes of an observer for each local session whose client has gone, and how many there were."""
    settings = {"localSessionsEnabled": "true", "maxSessionTimeout": 3_600_000}
    hello = wire.client.frame(wire.client.connect_request(timeout_ms=3_600_000))
    with ensemble(kind, directory, **settings) as group:
        group[0].role = "observer"
        group.joiner()
        for server in group:
            server.members = list(group)
        observer = group.start()[0]

        def come_and_go(count):
            for _ in range(count):
                with socket.create_connection(address_of(observer)) as client:
                    client.sendall(hello)
                    client.recv(64)

        come_and_go(SESSIONS // 20)
        before = resident(observer)
        come_and_go(SESSIONS)
        used = resident(observer) - before
        known = four_letter_word(observer.client_port, "mntr").partition("zk_local_sessions\t")[2].split("\n")[0]
        return f"{used / SESSIONS:.0f} with {known}"


FIGURES = {function.__name__: function for function in (changes, removed_leaders, read_only, local_sessions)}


def main():
    parser = runner.new_parser("membership.figures", __doc__)
    parser.add_argument("kind", choices=harness.KINDS)
    parser.add_argument("names", nargs="*", default=FIGURES, help=f"some of {', '.join(FIGURES)}")
    args = parser.parse_args()
    with runner.workspace("figures", args.tmp, [args.kind]) as directory:
        for name in args.names:
            print(f"{args.kind} {name}: {FIGURES[name](args.kind, directory)}", flush=True)


if __name__ == "__main__":
    main()
