"""The same changes of members leave the same bytes behind as with Apache ZooKeeper 3.9.7."""

import shutil

import pytest

from compat.membership.group import Group, member_lines
from compat.support import harness
from compat.support.harness import until

pytestmark = pytest.mark.slow

REFERENCE = "apache-3.9.7"


class Twin(Group):
    """An ensemble at a certain place: with the directories and ports of another, after that has ended.

    Its sessions are local, so changes of members are its only transactions and their zxids are the same each time.
    """

    def __init__(self, kind, directory, of=None):
        super().__init__([kind] * 3, directory, localSessionsEnabled="true")
        for server, twin in zip(self, of or ()):
            for port in ("client_port", "quorum_port", "election_port"):
                setattr(server, port, getattr(twin, port))


def changes(group):
    """About thirty changes; observers 4 to 7 need not run."""
    one, two, three = group
    lines = [server.member_line() for server in group]
    observer = "server.{}=127.0.0.1:1{}:2{}:observer;{}".format
    first = {role: one.member_line().replace("participant", role) for role in ("observer", "participant")}
    port = one.client_port
    yield {"joining": observer(4, 1, 1, 2181)}
    yield {"joining": f"{observer(6, 1, 1, 2181)},{observer(5, 1, 1, '127.0.0.1:2181')}"}
    yield {"leaving": "4"}
    yield {"joining": observer(4, 2, 2, 2181), "leaving": "5,6"}
    yield {"joining": "server.7=localhost:1:2:OBSERVER;localhost:3"}
    yield {"joining": "server.6=[::1]:1:2:observer;[::1]:3"}
    yield {"joining": "server.5=some_host.example:1:2:observer;3", "leaving": "4,5,6"}
    yield {}
    yield {"leaving": "99"}
    yield {"leaving": "4,5,6,7"}
    yield {"joining": first["observer"]}
    yield {"joining": first["participant"]}
    yield {"leaving": "1"}
    yield {"joining": first["participant"]}
    yield {"joining": first["participant"].replace(f"127.0.0.1:{port}", str(port))}
    yield {"joining": first["participant"]}
    yield {"members": ",".join(reversed(lines))}
    yield {"members": "\n".join([*lines, observer(7, 1, 1, 2181), observer(4, 1, 1, 2181)])}
    yield {"members": "\n".join(["group.1=1:2:3", "weight.7=2", *lines, observer(7, 1, 1, 2181)])}
    yield {"members": "\n".join(["weight.3=5", "group.2=3:2:1", "weight.1=0", *lines])}
    yield {"members": "\n".join(["group.1=1", "group.2=2", "group.3=3", "weight.2=7", *lines])}
    yield {"members": "\n".join([*lines[1:], "version=77"])}
    yield {"members": "\n".join(lines)}
    yield {"joining": observer(5, 1, 1, 2181), "leaving": "2,5"}
    yield {"joining": lines[1], "leaving": "5"}
    for sid in (7, 6, 5, 4):
        yield {"joining": observer(sid, sid, sid, sid)}
    yield {"leaving": "7,5"}


def left_behind(group):
    """The texts of the configuration node, and the bytes of all configuration files by server and name."""
    group.start()
    texts = [group.config()]
    for change in changes(group):
        version = group.change(**change)
        texts.append(group.config())
        roles = [line.split(":")[3].split(";")[0] for line in member_lines(texts[-1]) if line.startswith("server.1=")]
        group.wait_modes("observer" if roles == ["observer"] else "follower", "follower", "leader")
    files = {}
    for server in group:
        pointer = f"dynamicConfigFile={server.config}.dynamic.{version:x}\n"
        proposed = server.config.with_name("zoo.cfg.dynamic.next")
        written = lambda: server.config.read_text().endswith(pointer) and not proposed.exists()  # noqa: E731
        until(written, 10, f"{server} has written its files")
        files |= {f"{server.sid}/{path.name}": path.read_bytes() for path in server.directory.glob("zoo.cfg*")}
    group.kill_all()
    return texts, files


def ascending(text):
    """Sorts the lines of the servers, which Apache ZooKeeper writes in the order of its JVM's hash map."""
    lines = text.split("\n")
    count = sum(line.startswith("server.") for line in lines)
    return "\n".join(sorted(lines[:count]) + lines[count:])


@pytest.mark.limit(240)
def test_thirty_changes_leave_the_files_that_apache_leaves(kind, tmp_path):
    if reason := harness.unavailable(REFERENCE):
        pytest.fail(reason)
    place = tmp_path / "ensemble"
    reference = Twin(REFERENCE, place)
    expected = left_behind(reference)
    shutil.move(place, tmp_path / REFERENCE)
    texts, files = left_behind(Twin(kind, place, of=reference))
    assert (texts if kind == "oxkeeper" else [*map(ascending, texts)]) == [*map(ascending, expected[0])]
    assert files == expected[1]
    assert len(files) == 3 * (len(texts) + 2), "zoo.cfg, its backup, and a dynamic file for every version"
