"""Encryption and credentials: the store sees no data, and no output shows a secret."""

import dataclasses
import gzip
import tarfile

import pytest

from compat.backup import age, s3, trees
from compat.backup.history import data_of
from compat.backup.load import Load
from compat.backup.site import LIMIT_S, Backup
from compat.support import harness
from compat.support.commands import oxkeeper


def write(server, backup):
    """Makes some writes, waits until the backup has them, and returns their history."""
    with Load([server], rate=1000, keys=20, root="/confidential") as load:
        load.wait_for_writes(100)
    backup.wait_for(load.history.zxids[-1])
    return load.history


def written(path, text):
    path.write_text(text)
    return path


def outputs(server, directory):
    """Everything that a server shows about itself, by source."""
    shown = {word: harness.four_letter_word(server.client_port, word) for word in ("conf", "envi", "mntr", "oxst")}
    connect = ["--connect", server.address, "--admin", harness.free_port()]
    for name, words in {
        "status": ["status", *connect],
        "status as JSON": ["status", *connect, "-o", "json"],
        "check": ["check", server.config],
        "bundle": ["debug", "bundle", server.config, "-f", directory / "bundle.tar.gz", "--seconds", 0, *connect],
    }.items():
        result = oxkeeper(*words, variables=server.variables)
        assert result.code in (0, 1), result
        shown[name] = result.output
    with tarfile.open(directory / "bundle.tar.gz") as bundle:
        shown |= {it.name: bundle.extractfile(it).read().decode(errors="replace") for it in bundle if it.isfile()}
    shown["log"] = server.log_text()
    assert all(shown[source] for source in ("conf", "envi", "mntr", "status", "check", "log"))
    return shown


def test_an_encrypted_backup_hides_the_data_and_needs_the_right_key(s3_backup, tmp_path):
    (identity, recipient), (other, _) = age.key_pair(), age.key_pair()
    server = s3_backup.standalone(tmp_path / "server", ageRecipients=recipient, snapshotInterval="200ms")
    history = write(server, s3_backup)
    harness.until(lambda: len(s3_backup.manifest()["ranges"][0]["snapshots"]) > 1, LIMIT_S, "a snapshot with data")
    server.stop()

    objects = s3_backup.objects()
    encrypted = [name for name in objects if name.endswith(".gz.age")]
    assert any("/log." in name for name in encrypted) and any("/snapshot." in name for name in encrypted)
    for name, content in objects.items():
        if name in encrypted:
            assert content.startswith(b"age-encryption.org/v1\n"), name
        else:
            assert name.endswith((".json", ".json.gz")), name
        visible = gzip.decompress(content) if name.endswith(".gz") else content
        assert b"confidential" not in visible and data_of(1) not in visible, name

    s3_backup.run("list").ok()
    missing = s3_backup.run("restore", "--to", tmp_path / "to")
    assert missing.code == 1 and "--age-identity" in missing.errors, missing
    wrong_key = ["--age-identity", written(tmp_path / "other.txt", other)]
    for words in (["restore", "--to", tmp_path / "to"], ["verify"]):
        wrong = s3_backup.run(*words, *wrong_key)
        assert wrong.code == 1 and "wrong key" in wrong.output and other not in wrong.output, wrong
    assert not list((tmp_path / "to").rglob("snapshot.*"))
    assert s3_backup.objects() == objects, "a wrong key was recorded as damage"

    key = ["--age-identity", written(tmp_path / "key.txt", f"# public key: {recipient}\n{identity}\n")]
    s3_backup.run("verify", "--all", *key).ok()
    s3_backup.run("restore", "--to", tmp_path / "to", *key).ok()
    trees.assert_equal(trees.restored(tmp_path / "to"), history.tree(), "the decrypted restore")


@pytest.mark.parametrize("source", ["variables", "file"])
@pytest.mark.parametrize("secret", [s3.SECRET_KEY, "a-secret-that-the-store-refuses"], ids=["right", "wrong"])
def test_no_output_shows_a_secret(s3_backup, source, secret, tmp_path):
    identity, _ = age.key_pair()
    credentials = s3.CREDENTIALS | {"AWS_SECRET_ACCESS_KEY": secret}
    options = {"ageIdentityFile": written(tmp_path / "key.txt", identity)}
    if source == "file":
        lines = "".join(f"{name}={value}\n" for name, value in credentials.items())
        options["credentialsFile"] = written(tmp_path / "credentials", lines)
    backup = dataclasses.replace(s3_backup, variables=credentials if source == "variables" else {})
    server = backup.consenting().standalone(tmp_path / "server", **options)
    if secret == s3.SECRET_KEY:
        write(server, backup)
    else:
        harness.until(lambda: "SignatureDoesNotMatch" in server.log_text(), LIMIT_S, "the server logs the refusal")

    shown = outputs(server, tmp_path)
    for command in ("list", "verify"):
        result = oxkeeper("backup", command, "--config", server.config, variables=backup.variables)
        assert result.code == (0 if secret == s3.SECRET_KEY else 1), result
        shown[command] = result.output
    assert [name for name, text in shown.items() if secret in text or identity in text] == []


@pytest.fixture
def trap():
    """A port that stands for the store and for every cloud's metadata service, and counts connections."""
    with s3.Proxy(0, "hang") as listener:
        yield listener


def without_credentials(url, trap):
    address = f"127.0.0.1:{trap.port}"
    metadata = {
        "AWS_METADATA_ENDPOINT": f"http://{address}",
        "AZURE_MSI_ENDPOINT": f"http://{address}",
        "GCE_METADATA_HOST": address,
        "GCE_METADATA_IP": address,
    }
    return Backup(url, f"http://{address}", metadata | {"AZURE_STORAGE_ACCOUNT_NAME": "account"})


@pytest.mark.parametrize("scheme", ["s3", "gs", "az"])
def test_missing_credentials_are_an_error_before_any_request(scheme, trap):
    result = without_credentials(f"{scheme}://bucket/prefix", trap).run("list")
    assert result.code == 1 and "no credentials" in result.errors and "--credentials-file" in result.errors, result
    assert trap.connections == 0


def test_a_server_without_credentials_serves_and_says_so(trap, tmp_path):
    server = without_credentials("s3://bucket/prefix", trap).consenting().standalone(tmp_path / "server")
    harness.until(lambda: "no credentials" in server.log_text(), LIMIT_S, "the server logs the error")
    assert server.backup_metric("last_upload_timestamp_seconds") == 0
    assert trap.connections == 0


def test_a_password_in_a_url_is_refused_and_not_shown(trap):
    address = f"127.0.0.1:{trap.port}"
    for flags in (
        ["--store", "s3://user:hunter2-password@bucket/prefix", "--endpoint", f"http://{address}"],
        ["--store", "s3://bucket/prefix", "--endpoint", f"http://user:hunter2-password@{address}"],
    ):
        result = oxkeeper("backup", "list", *flags, variables=s3.CREDENTIALS)
        assert result.code != 0 and "hunter2" not in result.output, result
    assert trap.connections == 0
