"""Java programs as processes, with the packages that pom.xml names."""

import re
import signal
import subprocess
from collections import Counter
from pathlib import Path

from compat.migration.applications.migration import PATIENCE_S
from compat.support.harness import CACHE, JVM_FLAGS, until

HERE = Path(__file__).resolve().parent
POM = HERE / "pom.xml"
#: What ZooKeeper's client writes to its log.
CONNECTED = re.compile(r"Session establishment complete on server .* session id = (0x[0-9a-f]+)")
ENDED = re.compile(r"[Ss]ession (0x\w+ )?(has )?expired|[Ff]enced|\bFATAL\b")


def install(name):
    """The packages of a profile of pom.xml from Maven Central, and our class beside them; returns the class path."""
    folder = CACHE / "applications" / name
    jars, classes, stamp = folder / "jars", folder / "classes", folder / "pom.xml"
    if not stamp.exists() or stamp.read_text() != POM.read_text():
        words = ["dependency:3.11.0:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={jars}"]
        subprocess.run(["mvn", "-q", "-B", f"-P{name}", "-f", str(POM), *words], check=True)
        stamp.write_text(POM.read_text())
    source = HERE / f"{name.capitalize()}Load.java"
    compiled = classes / source.with_suffix(".class").name
    if not compiled.exists() or compiled.stat().st_mtime < source.stat().st_mtime:
        subprocess.run(["javac", "-cp", f"{jars}/*", "-d", str(classes), str(source)], check=True)
    return f"{classes}:{jars}/*"


class Jvm:
    """One process; its log is what it writes to standard error."""

    def __init__(self, directory, name, words, heap_mib=128):
        self.name = name
        self.command = ["java", *JVM_FLAGS, f"-Xmx{heap_mib}m", *words]
        self.directory = Path(directory)
        self.log = self.directory / f"{name}.log"
        self.answers = self.directory / f"{name}.answers"
        self.process = None

    def start(self):
        with self.log.open("ab") as log, self.answers.open("ab") as answers:
            self.process = subprocess.Popen(
                self.command,
                stdin=subprocess.PIPE,
                stdout=answers,
                stderr=log,
                cwd=self.directory,
                start_new_session=True,
            )
        return self

    def ask(self, line):
        """Writes a line; returns the line that it is answered with."""
        known = self.answers.stat().st_size
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()

        def answer():
            # A program may exit right after its last answer.
            running = self.process.poll() is None
            text = self.answers.read_bytes()[known:].decode()
            if text.endswith("\n"):
                return text
            assert running, f"{self.name} has ended: {self.tail()}"
            return None

        return until(answer, PATIENCE_S, f"{self.name} answers {line!r}").strip()

    def end(self, number=signal.SIGKILL):
        """Ends the process if it runs, with this signal."""
        if self.process is None:
            return
        try:
            self.process.send_signal(number)
            self.process.wait(PATIENCE_S)
        finally:
            self.process.kill()
            self.process.wait(PATIENCE_S)
            self.process.stdin.close()
            self.process = None

    def text(self):
        return self.log.read_text(errors="replace") if self.log.exists() else ""

    def tail(self, lines=12):
        return "\n".join(self.text().splitlines()[-lines:])

    def sessions(self):
        """How often it connected in each of its sessions; with it all that its log says of their end."""
        text = self.text()
        return Counter(CONNECTED.findall(text)), [line for line in text.splitlines() if ENDED.search(line)]
