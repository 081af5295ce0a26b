"""A token service's refusal is reported with its reason, and not as an answer of the store."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from compat.backup import s3
from compat.backup.site import Backup


class Refusing(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(404)
        self.end_headers()
        self.wfile.write(b"the service account does not exist")


def test_a_refused_identity_is_not_blamed_on_the_bucket():
    with ThreadingHTTPServer(("127.0.0.1", 0), Refusing) as tokens, s3.Proxy(0, "hang") as store:
        threading.Thread(target=tokens.serve_forever, daemon=True).start()
        variables = dict.fromkeys(["GCE_METADATA_HOST", "GCE_METADATA_IP"], f"127.0.0.1:{tokens.server_port}")
        backup = Backup("gs://bucket/zk", f"http://127.0.0.1:{store.port}", variables)
        result = backup.run("list", "--instance-credentials")
        tokens.shutdown()
    assert result.code == 1 and "the service account does not exist" in result.errors, result
    assert "refused the cloud identity" in result.errors and "bucket does not exist" not in result.errors
    assert store.connections == 0
