"""A wrong file of any size is refused at once, with its limit."""

import pytest

from compat.support import harness
from compat.support.commands import oxkeeper

SASL = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider"


@pytest.mark.parametrize("name", ["zoo.cfg", "jaas.conf", "dynamic.cfg", "myid"])
def test_a_server_refuses_a_huge_file(name, tmp_path):
    port, quorum, election = (harness.free_port() for _ in range(3))
    (tmp_path / "zoo.cfg").write_text(
        f"dataDir={tmp_path}\ninitLimit=5\nsyncLimit=5\nstandaloneEnabled=false\n"
        f"dynamicConfigFile={tmp_path}/dynamic.cfg\n{SASL}\n"
    )
    (tmp_path / "dynamic.cfg").write_text(f"server.1=127.0.0.1:{quorum}:{election};127.0.0.1:{port}\n")
    (tmp_path / "myid").write_text("1\n")
    (tmp_path / "jaas.conf").touch()
    with (tmp_path / name).open("ab") as file:
        file.truncate(1 << 30)
    result = oxkeeper("server", f"-Djava.security.auth.login.config={tmp_path}/jaas.conf", tmp_path / "zoo.cfg")
    words = " ".join(f"{result.text} {result.errors}".split())
    assert result.code > 0 and name in words and "larger than the limit of 16 MiB" in words, result
