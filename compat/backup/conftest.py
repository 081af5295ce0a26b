"""Fixtures of the backup tests."""

import uuid

import pytest

from compat.backup import s3
from compat.backup.site import Backup
from compat.support import harness


@pytest.fixture
def backup(tmp_path):
    """A backup in a folder that does not exist yet."""
    return Backup(str(tmp_path / "store"))


@pytest.fixture(scope="module")
def bucket(tmp_path_factory):
    """The bucket of an S3 server that the tests of a module share."""
    if reason := s3.unavailable():
        pytest.skip(reason)
    with s3.S3Server(tmp_path_factory.mktemp("s3")) as server:
        yield server.bucket


@pytest.fixture
def s3_backup(bucket):
    """An empty backup in that bucket."""
    return Backup.in_s3(bucket, f"site/{uuid.uuid4().hex}")


@pytest.fixture
def apache():
    """The kind of Apache ZooKeeper that must start from a restore."""
    kind = "apache-3.9.7"
    if reason := harness.unavailable(kind):
        pytest.skip(reason)
    return kind
