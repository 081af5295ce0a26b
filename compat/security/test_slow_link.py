"""A slow link over TLS."""

import pytest

from compat.security.test_clients import secure
from compat.support import slow_link

pytestmark = pytest.mark.slow


def test_only_a_client_that_reads_keeps_its_session(kind, tmp_path, authority):
    if kind != "oxkeeper":
        pytest.skip("Apache ZooKeeper queues replies without a limit")
    server, _, port = secure(kind, tmp_path, authority, **slow_link.SETTINGS)
    context = authority.context(authority.issue("ann"))
    slow_link.check_only_the_reader_survives(server.client_port, port, context)
