"""Our tools by the names of the reference's scripts, and the Java classes behind those."""

import re
import subprocess
import tempfile
from pathlib import Path

from compat.support import harness

QUIET = harness.COMPAT / "zkcli" / "quiet.xml"
CLASSES = {
    "zkTxnLogToolkit.sh": "persistence.TxnLogToolkit",
    "zkSnapShotToolkit.sh": "SnapshotFormatter",
    "zkSnapshotComparer.sh": "SnapshotComparer",
    "zkSnapshotRecursiveSummaryToolkit.sh": "SnapshotRecursiveSummary",
    "zkCleanup.sh": "PurgeTxnLog",
}
# Times of the run itself.
OWN = re.compile(r'"timestamp":\d+|in \d+\.\d+ seconds')


def run(*words, script=None):
    """Exit code and standard output; what is written to standard error is each one's own."""
    done = subprocess.run([str(word) for word in words], input=script or "", capture_output=True, text=True, timeout=60)
    return done.returncode, OWN.sub("#", done.stdout)


def reference(name, *words, script=None):
    """What the reference does under this name."""
    java = ["java", *harness.JVM_FLAGS, f"-Dlogback.configurationFile={QUIET}", "-Duser.timezone=UTC"]
    main = f"org.apache.zookeeper.server.{CLASSES[name]}"
    code, text = run(*java, "-cp", harness.classpath("apache-3.9.5"), main, *words, script=script)
    # Since Java 20, a narrow space stands before AM and PM. Oxkeeper prints a plain one, as Java 17 does.
    return code, text.replace("\u202f", " ")


def ours(name, *words, script=None):
    """What we do under this name."""
    with tempfile.TemporaryDirectory() as directory:
        link = Path(directory) / name
        link.symlink_to(harness.binary().resolve())
        return run(link, *words, script=script)


def oxkeeper(*words):
    """Exit code, standard output and standard error of our own commands."""
    done = subprocess.run([str(harness.binary()), *map(str, words)], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout, done.stderr


def by_zxid(directory, prefix):
    """Files of a kind, oldest first."""
    return sorted(directory.glob(f"{prefix}.*"), key=lambda path: int(path.name.split(".")[1], 16))
