"""Compiles Java programs that use Apache Curator, which comes from Maven Central."""

import subprocess
from collections.abc import Sequence
from pathlib import Path

from compat.migration.applications import jvm

LOG_TIMES = ["-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS"]


def program(source: Path, directory: Path, name: str, arguments: Sequence[str]) -> jvm.Jvm:
    """Compiles `source` into `directory`, and returns its process, which is not started yet."""
    classpath = jvm.install("curator")
    subprocess.run(["javac", "-cp", classpath, "-d", directory, source], check=True)
    return jvm.Jvm(directory, name, [*LOG_TIMES, "-cp", f"{directory}:{classpath}", source.stem, *arguments])
