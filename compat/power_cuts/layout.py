"""The directories of a server, with and without a separate `dataLogDir`."""

from pathlib import Path

from compat.support import harness


def mount_points(server: harness.Server) -> list[Path]:
    """Returns `dataDir`, and then `dataLogDir` if it is set. Each has a volume of its own."""
    return [server.data, *([server.settings["dataLogDir"]] if "dataLogDir" in server.settings else [])]


def data_directories(server: harness.Server) -> list[Path]:
    """Returns the `version-2` directories. The first has the snapshots, and the last has the logs."""
    return [path / "version-2" for path in mount_points(server)]
