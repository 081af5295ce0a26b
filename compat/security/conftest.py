"""Who may come in, and how connections are protected: TLS, certificates, SASL.

    compat/.cache/venv/bin/python -m pytest compat/security --kinds apache-3.9.5            proves the tests
    compat/.cache/venv/bin/python -m pytest compat/security --kinds oxkeeper,mixed           tests our server
"""

import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))
# Debian's python3-kerberos, which kazoo's SASL library looks for as it is loaded; on PyPI there are only its sources.
sys.path.append(str(Path(__file__).resolve().parents[1] / ".cache/debian-kerberos/usr/lib/python3/dist-packages"))

from membership.conftest import (  # noqa: E402,F401  (fixtures and hooks that work here as they do there)
    _end_servers,
    _ports,
    clients,
    pytest_addoption,
    pytest_configure,
    pytest_generate_tests,
    pytest_runtest_call,
    pytest_runtest_makereport,
    pytest_terminal_summary,
    summary,
)
from security.certificates import Authority  # noqa: E402


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path / "certificates")
