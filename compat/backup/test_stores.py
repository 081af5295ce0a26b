"""Object Lock, private CAs, proxies, stores without conditional writes, and commands with an unusual umask."""

import base64
import contextlib
import hashlib
import http.client
import http.server
import os
import ssl
import subprocess
import threading

import pytest

from compat.backup.s3 import CREDENTIALS, Bucket, Proxy
from compat.backup.site import LIMIT_S, Backup
from compat.support import harness
from compat.support.commands import environment, oxkeeper

LOCK = (
    b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
    b"<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


def fill(backup, tmp_path):
    """Uploads the state of a new server, and leaves it unverified."""
    server = backup.standalone(tmp_path / "server", interval="2s", verifyInterval=0)
    backup.wait_for(0)
    server.stop()


@contextlib.contextmanager
def gateway(bucket, refuse=lambda headers: None, tls=None):
    """Forwards requests to `bucket`, except the puts for which `refuse` returns a status. Yields its port."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if self.command == "PUT" and (status := refuse(self.headers)):
                self.send_error(status)
                return
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", bucket.port, timeout=LIMIT_S)) as store:
                store.request(self.command, self.path, body, dict(self.headers))
                reply = store.getresponse()
                self.send_response_only(reply.status)
                for name, value in reply.getheaders():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(reply.read())

        do_GET = do_HEAD = do_PUT = do_DELETE = forward

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def test_a_bucket_with_object_lock_holds_a_backup(bucket, tmp_path):
    locked = Bucket(bucket.port, "locked")
    assert locked.request("PUT", extra_headers={"x-amz-bucket-object-lock-enabled": "true"})[0] == 200
    md5 = {"content-md5": base64.b64encode(hashlib.md5(LOCK).digest()).decode()}
    assert locked.request("PUT", query={"object-lock": ""}, extra_headers=md5, body=LOCK)[0] == 200
    # MinIO checks a checksum, but unlike Amazon S3 it does not require one.
    with gateway(locked, lambda headers: None if "x-amz-checksum-sha256" in headers else 400) as port:
        backup = Backup.in_s3(locked, "zk", port)
        fill(backup, tmp_path)
        backup.run("verify").ok()
        backup.run("restore", "--to", tmp_path / "restored").ok()
    assert b"COMPLIANCE" in locked.request("GET", "zk/timeline-1/manifest.json", {"retention": ""})[1]


def test_a_flag_lets_verify_record_its_result_without_conditional_writes(bucket, tmp_path):
    fill(Backup.in_s3(bucket, "unconditional"), tmp_path)
    with gateway(bucket, lambda headers: 501 if "If-None-Match" in headers else None) as port:
        backup = Backup.in_s3(bucket, "unconditional", port)
        before = backup.manifest()["generation"]
        assert "--conditional-put=false" in backup.run("verify").errors
        backup.run("verify", "--conditional-put=false").ok()
    assert backup.manifest()["generation"] > before


def test_the_ca_bundle_and_the_proxy_of_aws_apply_next_to_a_credentials_file(s3_backup, bucket, tmp_path):
    fill(s3_backup, tmp_path)
    credentials = tmp_path / "credentials"
    credentials.write_text("".join(f"{name}={value}\n" for name, value in CREDENTIALS.items()))

    def listed(endpoint, **variables):
        return Backup(s3_backup.url, endpoint, variables).run("list", "--credentials-file", credentials)

    oxkeeper("certs", "ca", "--dir", tmp_path).ok()
    oxkeeper("certs", "server", "--dir", tmp_path, "127.0.0.1").ok()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "127.0.0.1.pem")
    with gateway(bucket, tls=tls) as port:
        assert "certificate" in listed(f"https://127.0.0.1:{port}").errors
        listed(f"https://127.0.0.1:{port}", AWS_CA_BUNDLE=str(tmp_path / "ca.pem")).ok()
    listed(s3_backup.endpoint, AWS_CA_BUNDLE=str(tmp_path / "missing.pem")).ok()
    with Proxy(bucket.port) as proxy:
        listed(s3_backup.endpoint, AWS_PROXY_URL=f"http://127.0.0.1:{proxy.port}").ok()
    assert proxy.connections


@pytest.mark.parametrize("umask", [0, 0o777])
def test_owners_and_modes_depend_neither_on_the_user_nor_on_the_umask(backup, umask, tmp_path):
    fill(backup, tmp_path)
    owner, before = os.geteuid() or 1234, backup.manifest()["generation"]
    for path in [backup.folder, *backup.folder.rglob("*")]:
        os.chown(path, owner, -1)
    command = [harness.binary(), "backup", "verify", *backup.flags]
    subprocess.run(command, env=environment(), umask=umask, timeout=LIMIT_S, check=True)
    assert backup.manifest()["generation"] > before
    for path in backup.folder.rglob("*"):
        assert (path.stat().st_uid, path.stat().st_mode & 0o777) == (owner, 0o700 if path.is_dir() else 0o600), path


def test_a_listing_names_a_missing_folder_by_a_code(tmp_path):
    missing = oxkeeper("backup", "list", "--store", tmp_path / "missing", "-o", "json")
    assert (missing.code, missing.json["error_code"], missing.json["timelines"]) == (1, "no-location", [])
    (tmp_path / "file").touch()
    unreadable = oxkeeper("backup", "list", "--store", tmp_path / "file", "-o", "json")
    assert unreadable.code != 0 and not unreadable.text
