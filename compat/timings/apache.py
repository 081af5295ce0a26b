"""The command lines of Apache ZooKeeper's own tools."""

from compat.support import harness
from compat.timings.sites import APACHE


def tool(name: str, *words: object) -> list[object]:
    """Runs a class below `org.apache.zookeeper` as its script does, with room for the children of a wide znode."""
    flags = ["-Djute.maxbuffer=100000000", f"-Dlogback.configurationFile={harness.COMPAT / 'zkcli/quiet.xml'}"]
    return ["java", *flags, "-cp", harness.classpath(APACHE), f"org.apache.zookeeper.{name}", *words]
