"""Runs the commands of `oxkeeper`."""

import json
import os
import re
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from compat.support import harness

LIMIT_S = 60
_NOT_INHERITED = ("AWS_", "GOOGLE_", "AZURE_", "IDENTITY_", "MSI_", "SERVICE_ACCOUNT", "OXKEEPER_", "ZOO")


def environment(variables: Mapping[str, str] | None = None) -> dict[str, str]:
    """The environment of this process without cloud, proxy and server variables, and with `variables`."""
    inherited = {
        name: value
        for name, value in os.environ.items()
        if not name.upper().startswith(_NOT_INHERITED) and "PROXY" not in name.upper()
    }
    # The home directory may hold the credentials files of cloud tools.
    return inherited | {"HOME": "/nonexistent"} | dict(variables or {})


@dataclass(frozen=True, repr=False)
class Result:
    """The exit code, standard output and standard error of a command."""

    code: int
    text: str
    errors: str

    @property
    def json(self) -> Any:
        return json.loads(self.text)

    @property
    def output(self) -> str:
        return self.text + self.errors

    @property
    def warnings(self) -> list[str]:
        """The lines of standard error, without the progress lines that a command prints after two seconds."""
        return [line for line in self.errors.splitlines() if not re.search(r" \(\d+ s\)$", line)]

    def ok(self) -> Self:
        assert self.code == 0, repr(self)
        return self

    def __repr__(self) -> str:
        return f"exit code {self.code}\n{self.output}"


def oxkeeper(
    *words: object, variables: Mapping[str, str] | None = None, stdin: str = "", seconds: float = LIMIT_S
) -> Result:
    """Runs `oxkeeper` with these arguments."""
    command = [str(harness.binary()), *map(str, words)]
    done = subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=seconds, env=environment(variables), check=False
    )
    return Result(done.returncode, done.stdout, done.stderr)
