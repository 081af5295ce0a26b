"""Fixtures of this suite."""

import pytest

from compat.security.certificates import Authority


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path / "certificates")
