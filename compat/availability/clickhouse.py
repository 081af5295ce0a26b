"""Debian's ClickHouse server as a process on loopback. It is unpacked into the cache, so no service is enabled."""

import os
import platform
import subprocess
import urllib.request
from pathlib import Path
from typing import Self

from compat.support import harness
from compat.support.servers import LIMIT_S

UNPACKED = harness.CACHE / "debian-clickhouse"
CONFIG = """<yandex>
  <logger><level>information</level><log>{directory}/server.log</log></logger>
  <listen_host>127.0.0.1</listen_host>
  <http_port>{http_port}</http_port>
  <tcp_port>{tcp_port}</tcp_port>
  <interserver_http_host>127.0.0.1</interserver_http_host>
  <interserver_http_port>{interserver_port}</interserver_http_port>
  <path>{directory}/data/</path>
  <mark_cache_size>10000000</mark_cache_size>
  <zookeeper><node><host>127.0.0.1</host><port>{zookeeper_port}</port></node></zookeeper>
  <profiles><default/></profiles>
  <quotas><default/></quotas>
  <users><default>
    <password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>
  </default></users>
</yandex>
"""


def install() -> None:
    """Unpacks the package and those of its dependencies that this machine lacks."""
    stamp, archives = UNPACKED / "installed.txt", UNPACKED / "archives"
    if stamp.exists():
        return
    simulate = ["apt-get", "--simulate", "install", "--no-install-recommends", "clickhouse-server"]
    plan = subprocess.check_output(simulate, text=True)
    missing = {line.split()[1] for line in plan.splitlines() if line.startswith("Inst ")}
    packages = sorted(missing | {"clickhouse-server", "clickhouse-common"})
    archives.mkdir(parents=True, exist_ok=True)
    # apt's own user may not write to the cache.
    subprocess.run(["apt-get", "download", "-qq", "-oAPT::Sandbox::User=", *packages], cwd=archives, check=True)
    for archive in archives.iterdir():
        subprocess.run(["dpkg-deb", "--extract", archive, UNPACKED], check=True)
    stamp.write_text("\n".join(packages))


class ClickHouse:
    """One server with the default session timeout. It runs inside a `with` block."""

    def __init__(self, directory: Path, zookeeper: harness.Server) -> None:
        self.directory, self.port = directory, harness.free_port()
        directory.mkdir(parents=True)
        ports = {"http_port": self.port, "tcp_port": harness.free_port(), "interserver_port": harness.free_port()}
        text = CONFIG.format(directory=directory, zookeeper_port=zookeeper.client_port, **ports)
        (directory / "config.xml").write_text(text)

    def __enter__(self) -> Self:
        triple = f"{platform.machine()}-linux-gnu"
        path = ":".join(str(UNPACKED / folder) for folder in (f"usr/lib/{triple}", f"lib/{triple}", "usr/lib"))
        with (self.directory / "output.txt").open("wb") as output:
            self.process = subprocess.Popen(
                [UNPACKED / "usr/sbin/clickhouse-server", f"--config-file={self.directory}/config.xml"],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                cwd=self.directory,
                env=os.environ | {"LD_LIBRARY_PATH": path},
            )
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def query(self, text: str) -> str | None:
        """Returns the result, or None if the query has failed."""
        assert self.process.poll() is None, f"ClickHouse has ended; see {self.directory}"
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://127.0.0.1:{self.port}/", text.encode(), timeout=LIMIT_S) as answer:
                return str(answer.read().decode().strip())
        except OSError:
            return None
