"""The `oxkeeper` command and `python -m oxkeeper`."""

import os
import sys

from . import EXECUTABLE


def main() -> None:
    """Replaces this process with the executable, so that signals and the exit code are its own."""
    os.execv(EXECUTABLE, [str(EXECUTABLE), *sys.argv[1:]])


if __name__ == "__main__":
    main()
