"""The files of a release, examined without installing them."""

import json
import re
import shutil
import subprocess
import tarfile

import pytest
import yaml

from compat.pod import pods

SERVER = "oxkeeper-[0-9]*[0-9]-linux-x86_64"
OPERATOR = "oxkeeper-operator-*-linux-x86_64"


def only(release, pattern):
    (file,) = release.glob(pattern)
    return file


def test_the_checksums_match_and_cover_every_artifact(release):
    checked = pods.run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=release, limit=120)
    for end in ("64.tar.gz", ".deb", ".rpm", ".whl", ".image.tar.gz", ".tgz", ".debug", ".cdx.json", ".licenses.txt"):
        assert f"{end}: OK\n" in checked


def test_lintian_finds_no_error(release):
    if not shutil.which("lintian"):
        pytest.skip("lintian is not installed")
    command = ["lintian", "--allow-root", "--fail-on", "error", *release.glob("*.deb")]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=280)
    assert ended.returncode == 0, ended.stdout + ended.stderr


def test_every_component_of_an_sbom_has_a_license_text(release):
    sboms = list(release.glob("*.cdx.json"))
    assert sboms
    for sbom in sboms:
        components = json.loads(sbom.read_text())["components"]
        licenses = sbom.with_name(sbom.name.replace(".cdx.json", ".licenses.txt")).read_text()
        assert not [one["name"] for one in components if f"\n{one['name']} {one['version']}\n" not in licenses]
        names = {one["name"] for one in components}
        assert {"tokio", "aws-lc-sys", "rust-std"} <= names and not {"proptest", "bindgen"} & names
        assert ("libgssapi" in names) == ("kerberos" in sbom.name) != ("glibc" in names)
        assert ("kube" in names) == ("operator" in sbom.name)


def test_the_tarball_has_a_stripped_executable_that_names_its_symbol_file(release, tmp_path):
    pods.run("tar", "-xf", only(release, f"{SERVER}.tar.gz"), "--strip-components=1", "-C", tmp_path)
    executable, symbols = tmp_path / "bin/oxkeeper", only(release, f"{SERVER}.debug")
    assert ".symtab" not in pods.run("readelf", "--sections", executable)
    assert symbols.name in pods.run("readelf", "--string-dump=.gnu_debuglink", executable, errors="replace")
    assert "oxkeeper_server" in pods.run("nm", symbols)
    for file in ("LICENSE", "NOTICE", "share/man/man1/oxkeeper.1", "share/zsh/site-functions/_oxkeeper"):
        assert (tmp_path / file).stat().st_size
    manual = {file.name for file in (tmp_path / "share/doc/oxkeeper/docs").iterdir()}
    assert {"install.md", "spec", "internals"} <= manual, "the pages link to both folders"


def test_the_images_have_licenses_and_root_certificates(release, tmp_path):
    archives = list(release.glob("oxkeeper-[0-9]*x86_64.image.tar.gz"))
    assert archives
    for archive in archives:
        root = pods.Image(archive, tmp_path).root
        assert (root / "etc/ssl/certs/ca-certificates.crt").read_text().count("BEGIN CERTIFICATE") > 100
        assert "aws-lc-sys" in (root / "usr/share/oxkeeper/THIRD-PARTY-LICENSES.txt").read_text()
        assert (root / "usr/share/oxkeeper/NOTICE").exists()


def test_the_chart_works_outside_the_checkout(release, tmp_path):
    if not shutil.which("helm"):
        pytest.skip("helm is not installed")
    chart = shutil.copy(only(release, "oxkeeper-[0-9]*.tgz"), tmp_path)
    version = re.search(r"oxkeeper-([^/]*)\.tgz$", chart).group(1)
    pods.run("helm", "lint", "--strict", chart, cwd=tmp_path)
    monitoring = "podMonitor.enabled=true,prometheusRule.enabled=true,dashboard.enabled=true"
    text = pods.run("helm", "template", "zk", chart, "--kube-version=1.30.0", "--set", monitoring, cwd=tmp_path)
    objects = {one["kind"]: one for one in yaml.safe_load_all(text) if one}
    image = objects["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["image"]
    # A published chart puts its registry in front.
    assert image.rpartition("/")[2] == f"oxkeeper:{version}"
    assert objects["PrometheusRule"]["spec"]["groups"] and "panels" in objects["ConfigMap"]["data"]["zk.json"]
    with tarfile.open(chart) as archive:
        assert b"](../" not in archive.extractfile("oxkeeper/README.md").read()


def test_the_operators_tarball_and_chart_have_the_same_resource_definitions(release, tmp_path):
    for pattern in (f"{OPERATOR}.tar.gz", "oxkeeper-operator-*.tgz"):
        pods.run("tar", "-xf", only(release, pattern), "--strip-components=1", "-C", tmp_path)
    printed = [one for one in yaml.safe_load_all(pods.run(tmp_path / "bin/oxkeeper-operator", "crds")) if one]
    packaged = [yaml.safe_load(file.read_text()) for file in sorted((tmp_path / "crds").iterdir())]
    assert len(printed) == 3 and printed == packaged
    assert "kube-client" in (tmp_path / "THIRD-PARTY-LICENSES.txt").read_text()


def test_the_operators_image_has_its_licenses_and_no_other_program(release, tmp_path):
    root = pods.Image(only(release, f"{OPERATOR}.image.tar.gz"), tmp_path).root
    assert pods.run(only(root, "usr/bin/*"), "--version").startswith("oxkeeper-operator ")
    assert "kube-client" in (root / "usr/share/oxkeeper/THIRD-PARTY-LICENSES.txt").read_text()
