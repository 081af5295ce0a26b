"""Volumes, copies and clean-up jobs: the operator's shell commands."""

import ctypes
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from compat.data_files.plan import TOOLS, Tool
from compat.support import harness
from compat.support.needs import needs

_AT_FDCWD, _RENAME_EXCHANGE = -100, 2


@needs("rsync")
def unavailable() -> str | None:
    """Why the campaign cannot run here, or None."""
    return next((f"{tool} is not installed" for tool in TOOLS if not shutil.which(tool)), None)


def _exchange(one: Path, other: Path) -> None:
    """Swaps two directories atomically. As with a mount, open files stay in the directory that is now hidden."""
    if ctypes.CDLL(None, use_errno=True).renameat2(_AT_FDCWD, bytes(one), _AT_FDCWD, bytes(other), _RENAME_EXCHANGE):
        raise OSError(ctypes.get_errno(), f"cannot exchange {one} and {other}")


class Volume:
    """A dataDir or a dataLogDir on a disk of its own. Mounts are imitated, so that the campaign needs no root."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.version_2 = path / "version-2"
        self.is_mounted = True
        path.mkdir(exist_ok=True)
        #: The contents of the mount point while the volume is mounted, and otherwise the volume.
        self._hidden = self._new_directory("hidden")

    def _new_directory(self, label: str) -> Path:
        return Path(tempfile.mkdtemp(prefix=f"{self.path.name}-{label}-", dir=self.path.parent))

    def files(self) -> list[Path]:
        """The files that `version-2/*` matches."""
        return sorted(self.version_2.glob("[!.]*"))

    def set_mounted(self, is_mounted: bool) -> None:
        if is_mounted != self.is_mounted:
            _exchange(self.path, self._hidden)
            self.is_mounted = is_mounted

    def replace(self) -> None:
        """Mounts an empty disk on an empty mount point."""
        _exchange(self.path, self._new_directory("replaced"))
        self._hidden = self._new_directory("hidden")

    def copy_to_new_disk(self) -> Path:
        disk = self._new_directory("disk")
        harness.copy_directory(self.path, disk)
        return disk

    def mount(self, disk: Path) -> None:
        """Mounts `disk` over the present files, which stay below the mount point."""
        _exchange(self.path, disk)
        self._hidden = disk

    def link(self, disk: Path) -> None:
        """Deletes the present files, and leaves a symbolic link to `disk`."""
        old = disk.with_name(f"{disk.name}-old")
        old.symlink_to(disk)
        _exchange(self.path, old)
        shutil.rmtree(old.resolve())


def numbered(files: list[Path], prefix: str) -> list[Path]:
    """The logs or the snapshots among `files`, oldest first."""
    return sorted((file for file in files if file.stem == prefix), key=lambda file: int(file.suffix[1:], 16))


def modified_ns(file: Path) -> int:
    """The time of the last change, or 0 if a running server has just removed the file."""
    try:
        return file.stat().st_mtime_ns
    except FileNotFoundError:
        return 0


def copy(tool: Tool, files: list[Path], directory: Path) -> None:
    """Copies files of one directory. Over an existing file, cp writes in place, and tar and rsync make a new one."""
    if not files:
        return
    source, names = files[0].parent, [file.name for file in files]
    command = {
        "tar": ["sh", "-c", 'tar -cf - "$@" | tar -xf - -C "$0"', str(directory), *names],
        "cp": ["cp", "-a", *names, str(directory)],
        # A plan takes seconds instead of days, so equal times do not mean equal files.
        "rsync": ["rsync", "-a", "--ignore-times", *names, str(directory)],
    }[tool]
    done = subprocess.run(command, cwd=source, capture_output=True, text=True, check=False)
    # A running server may rename or purge a file after it was listed.
    assert done.returncode == 0 or not all(map(os.path.exists, files)), f"{command}: {done.stderr}"
