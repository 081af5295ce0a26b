"""Runs a command in a virtual machine whose kernel has only cgroup v2.

The guest boots Debian's kernel under QEMU's software emulation. It has no network device. It sees this machine's files
read-only, and has a disk of its own for temporary files.
"""

import re
import shlex
import shutil
import subprocess
from pathlib import Path

from compat.support.harness import CACHE, COMPAT

#: `cargo xtask test cgroup-v2` unpacks the kernel and a static BusyBox here.
FILES = CACHE / "debian-guest"
QEMU = "qemu-system-x86_64"
_MODULES = ("virtio_pci", "virtio_blk", "9pnet_virtio", "9p", "crc32c_generic", "ext4")
_ENDED = "The guest's command has ended with"

_INIT = """#!/busybox sh
/busybox mkdir /host /dev /bin
/busybox --install -s /bin
for module in {modules}; do insmod /$module; done
mount -t 9p -o trans=virtio,ro,cache=loose,msize=512000 host /host
mount -t proc proc /host/proc
mount -t sysfs sysfs /host/sys
mount -t devtmpfs dev /host/dev
mount -t cgroup2 cgroup2 /host/sys/fs/cgroup
echo +memory > /host/sys/fs/cgroup/cgroup.subtree_control
mount -t ext4 /host/dev/vda /host/mnt
ip link set lo up
chroot /host /bin/sh -c {command}
echo "{ended} $?"
poweroff -f
"""


def unavailable() -> str | None:
    """The reason why no guest can run here, or None."""
    if shutil.which(QEMU) and list(FILES.glob("boot/vmlinuz-*")):
        return None
    return "QEMU or the kernel is not installed; run `cargo xtask test cgroup-v2`"


def _with_dependencies(name: str, all_modules: dict[str, Path], ordered: list[Path]) -> None:
    """Appends a module to `ordered` after those that it needs. A module that is built in has no file."""
    module = all_modules.get(name.replace("-", "_"))
    if module and module not in ordered:
        needed = re.search(rb"depends=([\w,-]*)\0", module.read_bytes())
        for other in needed[1].decode().split(",") if needed else []:
            _with_dependencies(other, all_modules, ordered)
        ordered.append(module)


def _write_initrd(directory: Path, command: str) -> Path:
    root, modules = directory / "initrd", list[Path]()
    root.mkdir()
    all_modules = {path.stem.replace("-", "_"): path for path in FILES.rglob("*.ko")}
    for name in _MODULES:
        _with_dependencies(name, all_modules, modules)
    busybox = next(FILES.rglob("bin/busybox"))
    for file in (busybox, *modules):
        shutil.copy(file, root)
    names = " ".join(module.name for module in modules)
    (root / "init").write_text(_INIT.format(modules=names, command=shlex.quote(command), ended=_ENDED))
    (root / "init").chmod(0o755)
    listing = "\n".join(file.name for file in root.iterdir()).encode()
    archive = subprocess.run(
        [busybox, "cpio", "-o", "-H", "newc"], input=listing, cwd=root, capture_output=True, check=True
    )
    initrd = directory / "initrd.cpio"
    initrd.write_bytes(archive.stdout)
    return initrd


def run(directory: Path, words: list[str], environment: dict[str, str], seconds: int) -> tuple[int | None, str]:
    """Runs a command in the project's folder. Returns its exit code, if it has ended, and the console's text."""
    variables = environment | {"TMPDIR": "/mnt", "PYTHONDONTWRITEBYTECODE": "1", "PATH": "/usr/sbin:/usr/bin:/bin"}
    command = shlex.join(["env", *(f"{name}={value}" for name, value in variables.items()), *words])
    initrd = _write_initrd(directory, f"cd {shlex.quote(str(COMPAT.parent))} && {command}")
    disk, console = directory / "disk.img", directory / "console.log"
    subprocess.run(["mkfs.ext4", "-q", disk, "2G"], check=True, capture_output=True)
    machine = [
        *("-accel", "tcg", "-cpu", "max", "-smp", "2", "-m", "1536", "-nic", "none", "-no-reboot"),
        *("-display", "none", "-monitor", "none", "-serial", f"file:{console}"),
        *("-kernel", str(max(FILES.glob("boot/vmlinuz-*"))), "-initrd", str(initrd)),
        *("-append", "console=ttyS0 quiet panic=-1 mitigations=off cgroup_no_v1=all"),
        *("-drive", f"file={disk},format=raw,if=virtio,cache=unsafe"),
        *("-virtfs", "local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap"),
    ]
    try:
        subprocess.run([QEMU, *machine], check=True, timeout=seconds, stdin=subprocess.DEVNULL)
    finally:
        disk.unlink()
    text = console.read_text(errors="replace")
    code = re.search(rf"{_ENDED} (\d+)", text)
    return int(code[1]) if code else None, text
