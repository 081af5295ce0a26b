"""The release workflow's job `publish`, in a checkout in which no other command has installed anything.

The images are empty, so these tests need no release. They compile xtask, which installs into its own checkout.
"""

import hashlib
import io
import json
import os
import shutil
import signal
import subprocess
import tarfile
import tomllib
from pathlib import Path

import pytest

from compat.packages.registries import PASSWORD, USER
from compat.pod import pods

ROOT = pods.COMPAT.parent
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
BUILD_LIMIT_S = 1200
CHARTS = ("oxkeeper", "oxkeeper-operator")
IMAGES = (
    f"oxkeeper-{VERSION}-linux-multiarch",
    f"oxkeeper-{VERSION}-linux-multiarch-compose",
    f"oxkeeper-{VERSION}-kerberos-linux-multiarch",
    f"oxkeeper-operator-{VERSION}-linux-multiarch",
)
#: The programs that the job finds on its path. It has to install Helm.
PROGRAMS = ("sh", "sha256sum", "dpkg-query", "skopeo", "micromamba")
#: Replaces GitHub's `gh`. It records its subcommands, and keeps the value of `isDraft` in a file.
GH = """#!/bin/sh
echo "$2" >>"$0.calls"
case $2 in
view) [ -e "$0.draft" ] || { echo "release not found" >&2; exit 1; }; read -r draft <"$0.draft"; echo "$draft" ;;
create) echo true >"$0.draft" ;;
edit) echo false >"$0.draft" ;;
esac
"""


def write_empty_image(path):
    """Writes an OCI archive of an image without layers."""
    files = {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}'}

    def blob(kind, value):
        content = json.dumps(value).encode()
        digest = hashlib.sha256(content).hexdigest()
        files[f"blobs/sha256/{digest}"] = content
        media_type = f"application/vnd.oci.image.{kind}.v1+json"
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(content)}

    config = blob("config", {"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": []}})
    manifest = blob("manifest", {"schemaVersion": 2, "config": config, "layers": []})
    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": [manifest]}).encode()
    with tarfile.open(path, "w:gz") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    """A copy of the work tree without its ignored files, in which xtask is built."""
    if not shutil.which("micromamba"):
        pytest.skip("micromamba is not installed")
    copy = tmp_path_factory.mktemp("checkout")
    listed = pods.run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=ROOT)
    for name in listed.split("\0"):
        if (ROOT / name).is_file():
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, copy / name)
    left = signal.alarm(0)
    build = ["cargo", "build", "--locked", "--profile=quick", "--package=xtask", "--target-dir=target"]
    pods.run(*build, cwd=copy, limit=BUILD_LIMIT_S)
    signal.alarm(left)
    return copy


class Job:
    """One run of the job, with the files of a release and nothing installed."""

    def __init__(self, checkout: Path, directory: Path):
        self.checkout, self.directory = checkout, directory
        self.packages, self.programs = directory / "packages", directory / "bin"
        if (checkout / "compat/.cache").exists():
            shutil.rmtree(checkout / "compat/.cache")
        self.programs.mkdir()
        for program in PROGRAMS:
            (self.programs / program).symlink_to(shutil.which(program))
        (self.programs / "gh").write_text(GH)
        (self.programs / "gh").chmod(0o755)
        self.packages.mkdir()
        for image in IMAGES:
            write_empty_image(self.packages / f"{image}.image.tar.gz")
        for chart in CHARTS:
            with tarfile.open(self.packages / f"{chart}-{VERSION}.tgz", "w:gz") as archive:
                archive.add(checkout / "deploy/helm" / chart, chart)
        self.write_checksums()

    def write_checksums(self):
        names = sorted(file.name for file in self.packages.glob("oxkeeper*"))
        (self.packages / "SHA256SUMS").write_text(pods.run("sha256sum", *names, cwd=self.packages))

    def run(self, *step, password=PASSWORD):
        variables = os.environ | {
            "PATH": str(self.programs),
            "GITHUB_SERVER_URL": "https://git.invalid",
            "GITHUB_REPOSITORY": "owner/oxkeeper",
            "REGISTRY_USER": USER,
            "REGISTRY_PASSWORD": password,
        }
        command = [self.checkout / "target/quick/xtask", "publish", *step, "--packages", self.packages]
        return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=280)

    def do(self, *step):
        ended = self.run(*step)
        assert ended.returncode == 0, ended.stderr
        return ended

    def pushed(self):
        """The tags in the registry, as `REPOSITORY:TAG`."""
        repositories = self.directory / "registry/docker/registry/v2/repositories/owner"
        tags = repositories.glob("**/_manifests/tags/*")
        return {f"{tag.parents[2].relative_to(repositories)}:{tag.name}" for tag in tags}

    def gh_calls(self):
        return (self.programs / "gh.calls").read_text().split()


@pytest.fixture
def job(checkout, tmp_path):
    return Job(checkout, tmp_path)


def test_the_job_installs_its_tools_and_publishes_everything(job, registry):
    job.do("images", f"{registry}/owner")
    names = [*CHARTS, *(f"charts/{chart}" for chart in CHARTS)]
    variants = {f"oxkeeper:{VERSION}-compose", f"oxkeeper:{VERSION}-kerberos"}
    assert job.pushed() == {f"{name}:{VERSION}" for name in names} | variants
    job.do("files")
    assert job.gh_calls() == ["view", "create", "upload", "edit"]
    assert "published already" in job.run("files").stderr


def test_no_image_is_pushed_without_helm(job, registry):
    (job.programs / "micromamba").unlink()
    assert "cannot install Helm" in job.run("images", f"{registry}/owner").stderr
    assert not job.pushed()


def test_a_rehearsal_uploads_nothing_even_if_the_version_is_published(job, registry):
    job.do("images", f"{registry}/owner", "--dry-run")
    assert f"oxkeeper-{VERSION}.tgz" in job.do("files", "--dry-run").stdout
    (job.programs / "gh.draft").write_text("false\n")
    assert "published already" in job.do("files", "--dry-run").stdout
    assert not job.pushed() and set(job.gh_calls()) == {"view"}


def test_a_rehearsal_finds_a_wrong_login_and_unreadable_files(job, registry):
    step = ["images", f"{registry}/owner", "--dry-run"]
    assert "`skopeo login" in job.run(*step, password="another-password").stderr
    for name, tool in [(f"oxkeeper-{VERSION}.tgz", "helm show"), (f"{IMAGES[0]}.image.tar.gz", "skopeo copy")]:
        (job.packages / name).write_text("no archive")
        job.write_checksums()
        assert f"error: `{tool}" in job.run(*step).stderr
