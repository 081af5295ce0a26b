"""`migrate check` says what becomes of the JVM flags that restrict a server."""

from compat.support.commands import oxkeeper
from compat.support.harness import standalone

IGNORED = ["com.sun.net.ssl.checkRevocation", "java.security.manager", "jdk.net.hosts.file", "socksProxyHost"]


def test_each_restricting_flag_is_named(tmp_path):
    server = standalone("oxkeeper", tmp_path)
    server.write_config()
    flags = " ".join(f"-D{name}=true" for name in [*IGNORED, "java.net.preferIPv4Stack"])
    (tmp_path / "java.env").write_text(f'JVMFLAGS="{flags}"\n')
    text = " ".join(oxkeeper("migrate", "check", server.config).text.split())
    assert "from JVMFLAGS: -Djava.net.preferIPv4Stack" in text
    assert [name for name in IGNORED if f"-D{name}" not in text] == []
