"""Fixtures of this suite."""

import pytest

from compat.support import harness, population


def pytest_generate_tests(metafunc):
    if "data" in metafunc.fixturenames:
        kinds = (metafunc.config.getoption("--kinds") or "oxkeeper,apache-3.9.5").split(",")
        metafunc.parametrize("data", kinds, scope="session", indirect=True)


@pytest.fixture(scope="session")
def data(request, tmp_path_factory):
    """The version-2 directory of a server of this kind that was killed: several logs and snapshots, a quota."""
    settings = {"snapCount": 150, "preAllocSize": 64}
    server = harness.standalone(request.param, tmp_path_factory.mktemp(request.param), **settings)
    for round_number in range(2):
        server.start().wait_serving()
        staying = population.populate(server, round_number)
        if round_number == 0:
            limits = "/zookeeper/quota/round-0"
            for path, content in [("", b""), ("/zookeeper_limits", b"count=9,bytes=9"), ("/zookeeper_stats", b"")]:
                staying.call(*population.rawclient.create(limits + path, content)).ok()
        server.kill()
    yield server.data / "version-2"
    harness.end_all()
