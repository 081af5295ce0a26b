"""Runs `oxkeeper shell` against one server, with a home directory of its own."""

import os
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path

from compat.support import harness


@dataclass(frozen=True)
class Shell:
    address: str
    home: Path

    def chroot(self, path: str) -> Shell:
        return replace(self, address=self.address + path)

    def command(self, *words: str) -> list[str]:
        return [str(harness.binary()), "shell", "-c", self.address, *words]

    def environment(self) -> dict[str, str]:
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("OXKEEPER_", "XDG_"))}
        return {**kept, "HOME": str(self.home), "TERM": "xterm", "NO_COLOR": "1"}

    def run(self, *words: str, script: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.command(*words),
            input=script,
            capture_output=True,
            text=True,
            timeout=30,
            check=False,
            cwd=self.home,
            env=self.environment(),
        )

    def ok(self, *words: str, script: str = "") -> str:
        """Returns the output of a run that must succeed."""
        result = self.run(*words, script=script)
        assert result.returncode == 0, result
        return result.stdout
