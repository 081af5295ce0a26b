"""`cargo package`, and `cargo install` of the last commit on a clean machine. Both compile for minutes."""

import signal
from pathlib import Path

from compat.pod import pods
from compat.support.manual import blocks

ROOT = pods.COMPAT.parent
LIMIT_S = 3600
PUBLISHED = ("oxkeeper-client", "oxkeeper-common", "oxkeeper-names", "oxkeeper-proto", "oxkeeper-security")
#: The machine has no network, so it gets the dependencies as a directory.
VENDORED = """[source.crates-io]
replace-with = "vendored"
[source.vendored]
directory = "/mnt/vendor"
"""


def test_the_client_and_its_dependencies_build_from_their_packages():
    signal.alarm(LIMIT_S)
    packages = [f"--package={name}" for name in PUBLISHED]
    pods.run("cargo", "package", "--locked", "--allow-dirty", *packages, cwd=ROOT, limit=LIMIT_S)
    files = pods.run("cargo", "package", "--list", "--allow-dirty", packages[0], cwd=ROOT).split()
    assert {"LICENSE", "NOTICE", "README.md"} <= set(files)


def test_cargo_install_works_from_a_git_url_and_from_a_path(boot, tmp_path):
    signal.alarm(LIMIT_S)
    pods.run("git", "clone", "--quiet", f"file://{ROOT}", tmp_path / "source", limit=120)
    pods.run("cargo", "vendor", "--quiet", "--locked", tmp_path / "vendor", cwd=ROOT, limit=600)
    toolchain = Path(pods.run("rustc", "--print", "sysroot", cwd=ROOT).strip()).resolve()
    mounts = {"/mnt/rust": toolchain, "/mnt/vendor": tmp_path / "vendor", "/srv/git/oxkeeper": tmp_path / "source"}
    machine = boot("zk1", mounts, ("gcc", "libc6-dev"))
    (machine.root / "root/.cargo").mkdir()
    (machine.root / "root/.cargo/config.toml").write_text(VENDORED)
    # The second installation reuses the dependencies of the first.
    variables = "export PATH=/mnt/rust/bin:$HOME/.cargo/bin:$PATH CARGO_TARGET_DIR=$HOME/target\n"
    from_path, from_git = blocks("install.md", "From source")
    machine.do(f"{variables}cd /srv/git/oxkeeper\n{from_path}", LIMIT_S)
    machine.do("printf 'dataDir=%s/data\\nclientPort=2181\\n' $HOME >zoo.cfg")
    machine.do("systemd-run --unit=oxkeeper -p Type=notify $HOME/.cargo/bin/oxkeeper server $HOME/zoo.cfg")
    machine.do(f"{variables}oxkeeper shell create /hello world\ncargo uninstall oxkeeper\n{from_git}", LIMIT_S)
    assert machine.do(f"{variables}systemctl restart oxkeeper\noxkeeper shell get /hello") == "world\n"
