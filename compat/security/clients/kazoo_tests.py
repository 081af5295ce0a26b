"""kazoo's own tests of logins, and all tests of its client over TLS, against servers of any kind.

    compat/.cache/venv/bin/python -m compat.security.clients.kazoo_tests oxkeeper [arguments of pytest]

With arguments only those tests run, over TLS.
"""

import os
import sys
from pathlib import Path

from compat.membership.clients import kazoo_tests

HERE = Path(__file__).resolve().parent
LOGINS = ["--pyargs", "kazoo.tests.test_sasl", "-k", "Digest"]
OVER_TLS = ["--pyargs", *(f"kazoo.tests.test_{name}" for name in ("client", "connection", "lock", "watchers"))]


def main(kind, *arguments):
    os.environ["PYTHONPATH"] = str(HERE)
    over_tls = ["-p", "kazoo_over_tls"]
    runs = [[*over_tls, *arguments]] if arguments else [LOGINS, [*over_tls, *OVER_TLS]]
    sys.exit(max([kazoo_tests.run(kind, *words) for words in runs]))


if __name__ == "__main__":
    main(*sys.argv[1:])
