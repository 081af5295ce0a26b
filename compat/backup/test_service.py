"""The backup service, inside a server and as `oxkeeper backup run` next to one."""

import contextlib
import http.server
import signal
import ssl
import subprocess
import threading
import urllib.parse
import urllib.request
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from kazoo.client import KazooClient

from compat.backup import s3
from compat.backup.site import INTERVAL, LIMIT_S, Backup, Server, last_zxid
from compat.support import harness
from compat.support.commands import environment, oxkeeper
from compat.support.harness import until


def write(server, count=5):
    """Creates znodes, and returns the server's last zxid."""
    client = KazooClient(server.address)
    client.start(LIMIT_S)
    for _ in range(count):
        client.create("/n-", b"data", sequence=True)
    client.stop()
    client.close()
    return last_zxid(server)


def logged(server, text):
    until(lambda: text in server.log_text(), LIMIT_S, lambda: f"{text!r} is logged:\n{server.log_tail()}")


def snapshots(backup):
    return [snapshot for found in backup.manifest()["ranges"] for snapshot in found["snapshots"]]


def status(server, *flags):
    return oxkeeper("status", "--connect", server.address, "--admin", harness.free_port(), *flags)


def test_a_server_uploads_verifies_once_and_reports_it(backup, tmp_path):
    server = backup.standalone(tmp_path / "server")
    zxid = write(server)
    backup.wait_for(zxid)
    until(lambda: server.backup_metric("last_verification_timestamp_seconds"), LIMIT_S, "the first verification")
    assert server.backup_metric("uploading") == server.backup_metric("timeline") == 1
    assert server.backup_metric("uploaded_bytes_total") > 0
    assert server.backup_metric("failures_total") == 0
    assert "\nBackup: timeline 1, " in status(server).text
    until(lambda: status(server, "-o", "json").json["backup"]["zxid"] == hex(zxid), LIMIT_S, "status shows the zxid")
    hold = server.data / "version-2/backup-hold"
    until(lambda: f"from {zxid:x}\n" in hold.read_text(), LIMIT_S, "the hold advances")

    verified = snapshots(backup)[0]["verified"]
    server.stop()
    server.start().wait_serving()
    for _ in range(3):
        backup.wait_for(write(server))
    assert snapshots(backup)[0]["verified"] == verified

    server.stop()
    server.settings = {key: value for key, value in server.settings.items() if ".backup." not in key}
    server.start().wait_serving()
    assert not hold.exists()
    assert server.backup_metric("uploading") is None
    assert status(server, "-o", "json").json["backup"] is None


def test_a_stop_uploads_the_last_writes(backup, tmp_path):
    server = backup.standalone(tmp_path / "server", interval="10s")
    backup.wait_for(0)

    def stops_in_time():
        # On a busy machine, the upload may take longer than a stop waits for it.
        if not server.alive():
            server.start().wait_serving()
        until(lambda: server.backup_metric("uploading"), LIMIT_S, "the server uploads")
        zxid, timeouts = write(server), server.log_text().count("did not finish")
        assert server.stop() == 143
        return server.log_text().count("did not finish") == timeouts and zxid

    assert until(stops_in_time, LIMIT_S, "a stop finishes its upload") == backup.end(), server.log_tail()


def test_check_does_not_touch_the_store(backup, tmp_path):
    server = Server("oxkeeper", tmp_path / "server", settings=backup.settings())
    server.write_config()
    backup.folder.rmdir()
    assert "dataDir" in oxkeeper("check", server.config).text
    assert "A server without data waits" in " ".join(oxkeeper("check", server.config).text.split())
    assert not backup.folder.exists()


def test_old_chains_are_pruned(backup, tmp_path):
    server = backup.standalone(tmp_path / "server", snapshotInterval="300ms", retention="1s", verifyInterval="300ms")
    backup.wait_for(write(server))
    first = backup.folder / "timeline-1" / snapshots(backup)[0]["index"]["name"]
    until(lambda: write(server) and not first.exists(), LIMIT_S, "the first snapshot is deleted")
    assert server.backup_metric("damaged_chains") == 0


def test_damage_is_reported_and_a_new_chain_begins(backup, tmp_path):
    server = backup.standalone(tmp_path / "server", verifyInterval="300ms")
    backup.wait_for(0)
    backup.wait_for(write(server))
    damaged = f"timeline-1/{backup.manifest()['ranges'][0]['logs'][0]['object']['name']}"
    (backup.folder / damaged).write_bytes(b"damaged")
    logged(server, damaged)
    until(lambda: write(server) and snapshots(backup)[-1]["verified"], LIMIT_S, "a new chain is verified")
    until(lambda: server.backup_metric("damaged_chains"), LIMIT_S, "the metric shows the damage")
    shown = status(server)
    assert shown.code == 1 and "damaged chain" in shown.text, shown


def test_a_reload_replaces_credentials_that_still_work(s3_backup, tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    keys = f"AWS_ACCESS_KEY_ID={s3.ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY="
    for file in (first, second):
        file.write_text(keys + s3.SECRET_KEY)
    without = Backup(s3_backup.url, s3_backup.endpoint, {}, s3_backup.bucket)
    server = without.consenting().standalone(tmp_path / "server", credentialsFile=first)
    s3_backup.wait_for(write(server))

    first.write_text(s3.SECRET_KEY)
    broken = oxkeeper("reload", server.config)
    assert broken.code == 1 and "has no = in line 1" in broken.errors and s3.SECRET_KEY not in broken.output
    s3_backup.wait_for(write(server))

    first.write_text(keys + "the-wrong-key")
    oxkeeper("reload", server.config).ok()
    logged(server, "The backup has failed")
    server.config.write_text(server.config.read_text().replace(str(first), str(second)))
    outcome = oxkeeper("reload", server.config, "-o", "json").ok().json
    assert (outcome["applied"], outcome["needs_restart"]) == (["oxkeeper.backup.credentialsFile"], [])
    s3_backup.wait_for(write(server))


def test_credentials_may_appear_and_change_after_the_start(s3_backup, tmp_path):
    file = tmp_path / "credentials"
    without = Backup(s3_backup.url, s3_backup.endpoint, {"OXKEEPER_ALLOW_NEW_ENSEMBLE": "yes"}, s3_backup.bucket)
    server = without.standalone(tmp_path / "server", credentialsFile=file)
    logged(server, "cannot read the credentials file")
    zxid = write(server)
    assert "its backup is failing" in status(server).text

    file.write_text(f"AWS_ACCESS_KEY_ID={s3.ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY=the-wrong-key\n")
    failures = server.backup_metric("failures_total")
    until(lambda: server.backup_metric("failures_total") > failures + 3, LIMIT_S, "the wrong key is tried")
    file.write_text(f"[default]\naws_access_key_id = {s3.ACCESS_KEY}\naws_secret_access_key = {s3.SECRET_KEY}\n")
    s3_backup.wait_for(zxid)
    logged(server, "The backup works again")
    logged(server, "The backup is verified")
    log = server.log_text()
    assert log.count("The backup has failed") == 1 and "conditional puts" not in log and s3.SECRET_KEY not in log


class Careless(http.server.BaseHTTPRequestHandler):
    """A minimal S3 store that overwrites objects whatever If-None-Match says."""

    def reply(self, code, body=b""):
        self.send_response(code)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", '"1"')
        self.send_header("Last-Modified", self.date_time_string())
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_HEAD(self):
        self.do_GET()

    def do_PUT(self):
        self.server.objects[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.reply(200)

    def do_DELETE(self):
        self.server.objects.pop(self.path, None)
        self.reply(204)

    def do_GET(self):
        if "?" not in self.path:
            found = self.server.objects.get(self.path)
            return self.reply(404) if found is None else self.reply(200, found)
        prefix = urllib.parse.parse_qs(self.path.split("?")[1])["prefix"][0]
        keys = [path.removeprefix("/b/") for path in list(self.server.objects)]
        entries = set()
        for name, slash, _ in (key.removeprefix(prefix).partition("/") for key in keys if key.startswith(prefix)):
            details = "<Size>1</Size><LastModified>2020-01-01T00:00:00Z</LastModified>"
            folder = f"<CommonPrefixes><Prefix>{prefix}{name}/</Prefix></CommonPrefixes>"
            entries.add(folder if slash else f"<Contents><Key>{prefix}{name}</Key>{details}</Contents>")
        return self.reply(200, f"<ListBucketResult>{''.join(sorted(entries))}</ListBucketResult>".encode())

    def log_message(self, *_):
        pass


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_store_without_conditional_puts_is_named_and_needs_no_system_certificates(scheme, tmp_path):
    with http.server.ThreadingHTTPServer(("127.0.0.1", harness.free_port()), Careless) as store:
        store.objects, ca_file = {}, None
        if scheme == "https":
            ca_file = self_signed(tmp_path / "store.pem")
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(ca_file)
            store.socket = context.wrap_socket(store.socket, server_side=True)
        threading.Thread(target=store.serve_forever, daemon=True).start()
        no_certificates = {"SSL_CERT_FILE": "/dev/null", "SSL_CERT_DIR": str(tmp_path / "none")}
        backup = Backup("s3://b/zk", f"{scheme}://127.0.0.1:{store.server_port}", s3.CREDENTIALS | no_certificates)
        server = backup.standalone(tmp_path / "server", caFile=ca_file)
        logged(server, "ignores conditional puts")
        logged(server, "The backup is verified")
        server.stop()
        if ca_file:
            for flags in ([], ["--ca-file", self_signed(tmp_path / "other.pem")]):
                refused = backup.run("list", *flags)
                assert refused.code == 1 and "--ca-file" in refused.errors, refused
        store.shutdown()
    assert not [name for name in store.objects if "probe" in name]


def self_signed(path):
    """Writes a key and its certificate for 127.0.0.1 to one PEM file."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string(f"CN={path.stem}")
    validity = (now - timedelta(days=1), now + timedelta(days=1))
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, *validity)
    address = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    certificate = builder.add_extension(address, critical=False).sign(key, SHA256())
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    path.write_bytes(private + certificate.public_bytes(Encoding.PEM))
    return path


@contextlib.contextmanager
def sidecar(backup, server, *flags):
    """Runs `oxkeeper backup run` next to `server`. Its log is `run.log` in the server's directory."""
    words = ["backup", "run", "--config", server.config, *backup.flags, *flags]
    with (server.directory / "run.log").open("wb") as log:
        process = subprocess.Popen([harness.binary(), *words], stdout=log, stderr=log, env=environment())
    try:
        yield process
    finally:
        process.kill()
        process.wait()
        print((server.directory / "run.log").read_text())


@pytest.mark.slow
def test_run_backs_up_apache_across_a_restart(apache, backup, tmp_path):
    server = Server(apache, tmp_path / "server").start().wait_serving(LIMIT_S)
    zxid, port = write(server), harness.free_port()
    with sidecar(backup, server, "--interval", INTERVAL, "--metrics", f"127.0.0.1:{port}") as process:
        backup.wait_for(zxid)
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://127.0.0.1:{port}/metrics"
        until(lambda: b"\nbackup_uploading 1.0\n" in direct.open(url, timeout=LIMIT_S).read(), LIMIT_S, "metrics")
        server.kill()
        server.start().wait_serving(LIMIT_S)
        zxid = write(server)
        backup.wait_for(zxid)
        process.terminate()
        assert process.wait(LIMIT_S) == 0
    assert backup.end() == zxid and len(backup.manifest()["ranges"]) == 1
    backup.run("verify", "--all").ok()
    assert not list(server.data.rglob(".oxkeeper*")) and not list(server.data.rglob("backup-hold"))


@pytest.mark.slow(only="apache")
@pytest.mark.parametrize("kind_name", ["oxkeeper", "apache"])
def test_run_follows_an_ensemble_through_an_election(kind_name, backup, request, tmp_path):
    kind = request.getfixturevalue("apache") if kind_name == "apache" else kind_name
    group = harness.Ensemble([kind] * 3, tmp_path).start(LIMIT_S)
    with contextlib.ExitStack() as stack:
        processes = [stack.enter_context(sidecar(backup, server, "--interval", INTERVAL)) for server in group]
        backup.wait_for(write(group.leader()))
        group.leader().kill()
        backup.wait_for(write(until(group.leader, LIMIT_S, "a new leader")))
        for process, server in zip(processes, group, strict=True):
            log = server.directory / "run.log"
            until(lambda log=log: "Backing up" in log.read_text(), LIMIT_S, "the command has started")
            process.send_signal(signal.SIGINT)
            assert process.wait(LIMIT_S) == 0
    backup.run("verify", "--all").ok()


def test_run_refuses_the_directory_of_another_server(backup, tmp_path):
    one, other = (Server("oxkeeper", tmp_path / name).start().wait_serving() for name in ("one", "other"))
    write(one)
    refused = backup.run("run", "--data-dir", other.data, "--connect", one.address)
    assert refused.code == 1 and "does not match the server" in refused.errors, refused
    assert not backup.folder.exists()
    assert backup.run("run", "--data-dir", one.data).code == 2
