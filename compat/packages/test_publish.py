"""`cargo xtask publish images` with a registry on loopback, which demands a login."""

import json
import os
import subprocess
import tarfile

from compat.packages.registries import PASSWORD, USER
from compat.packages.test_files import only
from compat.pod import pods


def publish(release, registry, password):
    xtask = [os.environ["OXKEEPER_XTASK"]] if "OXKEEPER_XTASK" in os.environ else ["cargo", "xtask"]
    target = [] if any(release.glob("*-multiarch*")) else ["--target=amd64"]
    command = [*xtask, "publish", "images", f"{registry}/Owner", "--packages", release, *target]
    variables = os.environ | {"REGISTRY_USER": USER, "REGISTRY_PASSWORD": password}
    return subprocess.run(command, cwd=pods.COMPAT.parent, env=variables, capture_output=True, text=True, timeout=280)


def test_the_registry_serves_the_images_and_charts_that_were_built(release, registry, tmp_path):
    refused = publish(release, registry, "another-password")
    assert refused.returncode != 0 and "another-password" not in refused.stdout + refused.stderr
    # A job that has failed halfway runs again.
    for _ in range(2):
        done = publish(release, registry, PASSWORD)
        assert done.returncode == 0 and PASSWORD not in done.stdout + done.stderr, done.stderr

    archives = sorted(release.glob("*-linux-*64*.image.tar.gz"))
    assert len(archives) in (4, 8)
    for archive in archives:
        with tarfile.open(archive) as parts:
            (manifest,) = json.load(parts.extractfile("manifest.json"))
            built = json.load(parts.extractfile(manifest["Config"]))
        (name,) = manifest["RepoTags"]
        inspect = ["skopeo", "inspect", "--config", "--tls-verify=false", f"--creds={USER}:{PASSWORD}"]
        served = pods.run(*inspect, "--override-arch", built["architecture"], f"docker://{registry}/owner/{name}")
        assert json.loads(served)["rootfs"] == built["rootfs"], name

    for chart in ("oxkeeper", "oxkeeper-operator"):
        file = only(release, f"{chart}-[0-9]*.tgz")
        login = ["--plain-http", "--username", USER, "--password", PASSWORD]
        version = file.stem.rpartition("-")[2]
        pods.run("helm", "pull", f"oci://{registry}/owner/charts/{chart}", "--version", version, *login, cwd=tmp_path)
        assert (tmp_path / file.name).read_bytes() == file.read_bytes()
