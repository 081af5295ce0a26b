"""Published tests of Curator and of Apache ZooKeeper, against servers of any kind.

    compat/.cache/venv/bin/python -m compat.membership.clients.java_tests curator oxkeeper
    compat/.cache/venv/bin/python -m compat.membership.clients.java_tests apache oxkeeper [arguments of the console]

Both start servers within their JVM, through one class each. A class of the same name, found first, starts processes
instead (`curator/`, `apache/`), by way of the launcher next door. Without arguments the tests of this folder's matter
run; others are chosen with `--select-class` and the like, if they do not look into the server's objects. Needs a JDK
and Maven.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from compat.membership.clients import launcher
from compat.support.harness import CACHE, COMPAT, unavailable

HERE = Path(__file__).resolve().parent
FRAMEWORK, QUORUM = "org.apache.curator.framework.imps", "org.apache.zookeeper.server.quorum"
#: For each JVM what JUnit's console selects. Tests leave switches behind in theirs.
TESTS = {
    "curator": [[f"--select-class={FRAMEWORK}.{name}" for name in ("TestReconfiguration", "TestReadOnly")]],
    "apache": [
        [
            f"--select-class={QUORUM}.ReconfigLegacyTest",
            # These two need reconfigEnabled, which only tests before them switch on.
            f"--select-method={QUORUM}.ReconfigBackupTest#testReconfigCreateNewVersionFile",
            f"--select-method={QUORUM}.ReconfigBackupTest#testVersionOfDynamicFilename",
        ],
        [
            f"--select-method={QUORUM}.ReconfigRecoveryTest#{name}"
            for name in (
                "testNextConfigUnreachable",
                "testObserverConvertedToParticipantDuringFLE",
                "testCurrentObserverIsParticipantInNewConfig",
                "testCurrentServersAreObserversInNextConfig",
            )
        ],
        [f"--select-method={QUORUM}.StandaloneDisabledTest#startObserver"],
        [f"--select-class=org.apache.zookeeper.test.{name}" for name in ("ObserverTest", "StandaloneTest")],
    ],
}


def install(suite, more_classes=None):
    """The jars from Maven Central and our classes, also those of another folder; returns the class path."""
    jars = CACHE / f"{suite}-tests"
    pom, stamp = HERE / suite / "pom.xml", jars / "pom.xml"
    if not stamp.exists() or stamp.read_text() != pom.read_text():
        words = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={jars}"]
        subprocess.run(["mvn", "-q", "-B", "-f", str(pom), *words], check=True)
        stamp.write_text(pom.read_text())
    folders = [HERE, HERE / suite] + ([more_classes] if more_classes else [])
    classes = jars / f"classes-of-{folders[-1].parent.parent.name}"
    path = f"{classes}:{jars}/*:{CACHE}/zookeeper-3.9.5/*"
    sources = [str(source) for folder in folders for source in folder.glob("*.java")]
    subprocess.run(["javac", "-cp", path, "-implicit:none", "-d", str(classes), *sources], check=True)
    return path


def run(suite, kind, selections, more_classes=None, folder=None, flags=()):
    """Runs each selection in a JVM of its own, in this folder; returns how many of them had failures."""
    if reason := unavailable(kind) or unavailable("apache-3.9.5"):
        sys.exit(reason)
    command = " ".join(launcher.COMMAND)
    quiet = f"-Dlogback.configurationFile={COMPAT / 'zkcli' / 'quiet.xml'}"
    words = ["-cp", install(suite, more_classes), quiet, f"-Dlauncher={command}", *flags]
    console = ["org.junit.platform.console.ConsoleLauncher", "--disable-banner", "--disable-ansi-colors"]
    failures = 0
    for selected in selections:
        with tempfile.TemporaryDirectory() as scratch:
            tests = subprocess.run(
                ["java", *words, f"-Dbuild.test.dir={scratch}", *console, *selected],
                env={**os.environ, "SERVER_KIND": kind},
                cwd=folder,
            )
        failures += tests.returncode != 0
    return failures


def main(suite, kind, *arguments):
    sys.exit(run(suite, kind, [arguments] if arguments else TESTS[suite]))


if __name__ == "__main__":
    main(*sys.argv[1:])
