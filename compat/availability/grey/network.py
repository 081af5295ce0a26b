"""A network of namespaces on which the kernel's TCP meets packet loss, narrow links and a firewall.

The calling process must have network and mount namespaces of its own, and becomes the router. Each member has a
namespace with one link for its peers and one for its clients. Faults affect only the link for peers.
"""

import os
import re
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path

#: The words to put before the command line of a process that calls `build`.
ISOLATED = ["unshare", "--net", "--mount"]
_PROGRAMS = ("unshare", "nsenter", "setpriv", "ip", "tc", "ss", "nft")
_RULES = """table ip grey {
    counter lost {}
    counter tracked {}
    set lossy { type ipv4_addr; flags timeout; }
    chain loss { type filter hook forward priority 0; }
    chain firewall { type filter hook forward priority 1; }
}
"""


def isolate_this_program() -> None:
    """Starts the running program again in network and mount namespaces of its own, unless it already has them."""
    marker = "COMPAT_IS_ISOLATED"
    if marker not in os.environ:
        if reason := unavailable():
            sys.exit(f"This program {reason}.")
        os.execvpe(ISOLATED[0], [*ISOLATED, *sys.orig_argv], os.environ | {marker: "1"})
    run("ip", "link", "set", "lo", "up")


def unavailable() -> str | None:
    """The reason why this machine cannot build the network, or None."""
    if os.geteuid():
        return "needs root"
    if missing := [program for program in _PROGRAMS if not shutil.which(program)]:
        return f"needs the programs {', '.join(missing)}"
    if subprocess.run([*ISOLATED, "true"], capture_output=True, check=False).returncode:
        return "needs root with the right to create network namespaces"
    return None


def run(*words: str, script: str = "") -> str:
    """Runs a program with `script` as its input, and returns its output."""
    done = subprocess.run(words, input=script, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, f"`{' '.join(words)}` has failed: {done.stderr.strip()}"
    return done.stdout


def _nft(*lines: str) -> None:
    run("nft", "-f", "-", script="\n".join(lines) + "\n")


def peer_host(sid: int) -> str:
    return f"10.1.{sid}.2"


def client_host(sid: int) -> str:
    return f"10.2.{sid}.2"


def inside(sid: int) -> list[str]:
    """The words that run a command line in a member's namespace."""
    return ["nsenter", f"--net=/run/netns/member{sid}"]


def build(sids: Iterable[int]) -> None:
    """Creates the members' namespaces. They disappear with the last process that uses them."""
    assert not run("ip", "-o", "address"), "this process needs a new network namespace"
    run("mount", "-n", "-t", "tmpfs", "tmpfs", "/run")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    for sid in sids:
        router, member = ["link set lo up", f"netns add member{sid}"], ["link set lo up"]
        for net, link in enumerate((f"peer{sid}", f"client{sid}"), 1):
            router += [f"link add {link} type veth peer name {link} netns member{sid}"]
            router += [f"address add 10.{net}.{sid}.1/24 dev {link}", f"link set {link} up"]
            member += [f"address add 10.{net}.{sid}.2/24 dev {link}", f"link set {link} up"]
        member += [f"route add 10.1.0.0/16 via 10.1.{sid}.1"]
        run("ip", "-batch", "-", script="\n".join(router))
        run(*inside(sid), "ip", "-batch", "-", script="\n".join(member))
    _nft(_RULES)


def take_count(counter: str) -> int:
    """The packets that were "lost", or "tracked" by the firewall, since the last call."""
    return int(re.findall(r"packets (\d+)", run("nft", "reset", "counter", "ip", "grey", counter))[0])


def lose_packets(sid: int, seconds: float, percent: int = 100) -> int:
    """Drops packets from and to a member for this long, and returns their number. The kernel ends the loss on time."""
    drop = f"numgen random mod 100 <= {percent - 1} counter name lost drop"
    _nft(
        "flush chain ip grey loss",
        *(f"add rule ip grey loss ip {end} @lossy {drop}" for end in ("saddr", "daddr")),
        f"add element ip grey lossy {{ {peer_host(sid)} timeout {round(seconds * 1000)}ms }}",
    )
    time.sleep(seconds)
    return take_count("lost")


def narrow(sid: int, bytes_per_s: int) -> None:
    """Limits both directions of a member's link. Each has a queue of 100 ms, and drops what does not fit."""
    for prefix in ([], inside(sid)):
        run(*prefix, *f"tc qdisc add dev peer{sid} root tbf rate {bytes_per_s}bps burst 70k latency 100ms".split())


def carried_bytes(sid: int) -> int:
    """The bytes that have passed a member's narrow link in both directions."""
    shown = "".join(run(*prefix, "tc", "-s", "qdisc", "show", "dev", f"peer{sid}") for prefix in ([], inside(sid)))
    return sum(map(int, re.findall(r"Sent (\d+) bytes", shown)))


def forget_idle_connections(seconds: int) -> None:
    """Makes the router a firewall that silently drops the packets of a connection once it was idle for this long."""
    _nft("add rule ip grey firewall ct state invalid drop", "add rule ip grey firewall counter name tracked")
    Path("/proc/sys/net/netfilter/nf_conntrack_tcp_loose").write_text("0")
    Path("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established").write_text(str(seconds))


def intercept(host: str, port: int) -> socket.socket:
    """Returns a listener that gets the members' connections to this address, as the proxy of a service mesh does."""
    listener = socket.create_server(("", 0))
    _nft(
        "add chain ip grey proxy { type nat hook prerouting priority -100; }",
        f"add rule ip grey proxy ip daddr {host} tcp dport {port} redirect to :{listener.getsockname()[1]}",
    )
    return listener


def is_connected(sid: int, port: int) -> bool:
    """Whether a member has a connection to this port of any peer."""
    return bool(run(*inside(sid), "ss", "-Htn", "state", "established", f"dport = :{port}"))
