"""Decorators that skip a test on a machine that lacks something. They also make the test external; see `needs`."""

import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from compat.support.needs import needs

Test = Callable[..., Any]


def without_root(reason: str) -> Callable[[Test], Test]:
    return _skip_if(os.geteuid() != 0, "root", reason)


def without_other_users() -> Callable[[Test], Test]:
    """Skips a test that acts as another user. Even root cannot do that in the user namespace of `emulate-arm64`."""
    is_missing = os.geteuid() != 0 or Path("/proc/self/uid_map").read_text().split()[2:] == ["1"]
    return _skip_if(is_missing, "root", "acting as another user needs root and a second user id")


def without_program(name: str) -> Callable[[Test], Test]:
    return _skip_if(not shutil.which(name), name, f"{name} is not installed")


def _skip_if(is_missing: bool, what: str, reason: str) -> Callable[[Test], Test]:
    return lambda test: pytest.mark.skipif(is_missing, reason=reason)(needs(what)(test))
