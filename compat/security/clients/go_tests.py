"""All tests of go-zookeeper that need servers, over TLS with certificates, against servers of any kind.

    compat/.cache/venv/bin/python -m compat.security.clients.go_tests oxkeeper [arguments of `go test`]

The servers take TLS and plain connections at one port, since the tests ask words in the open.
"""

import os
import sys
import tempfile
from pathlib import Path

from compat.membership.clients import go_tests
from compat.security.certificates import Authority

HERE = Path(__file__).resolve().parent
TESTS = ["-v", "-run", "Integration"]
DIALER = "dialer:         net.DialTimeout,"


def speak_tls(module):
    """Changes what the client does if nobody says how to connect."""
    text = (module / "conn.go").read_text()
    assert DIALER in text, f"the usual dialer is no longer in conn.go of {go_tests.VERSION}"
    (module / "conn.go").write_text(text.replace(DIALER, "dialer:         dialOverTLS,"))
    (module / "over_tls.go").write_text((HERE / "over_tls.go").read_text())


def main(kind, *arguments):
    with tempfile.TemporaryDirectory() as folder:
        authority = Authority(Path(folder) / "certificates")
        settings = {
            **authority.settings("ssl", authority.issue("server")),
            "client.portUnification": "true",
            # One test makes ten thousand znodes, one by one.
            "forceSync": "no",
            "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
        }
        flags = [f"-Dzookeeper.{key}={value}" for key, value in settings.items()]
        os.environ |= {"TLS_IDENTITY": str(authority.issue("ann")), "TLS_ANCHORS": str(authority.anchors)}
        sys.exit(go_tests.run(kind, *(arguments or TESTS), change=speak_tls, flags=flags))


if __name__ == "__main__":
    main(*sys.argv[1:])
