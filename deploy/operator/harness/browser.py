"""Uses the web console through `kubectl port-forward`, as a browser without JavaScript does."""

import contextlib
import html
import http.client
import re
import socket
import ssl
import subprocess
from collections.abc import Iterator
from urllib.parse import urlencode, urlsplit

from deploy.harness.namespace import Namespace

LIMIT_S = 70


class Browser:
    """Sends the requests for the console at `url` to a port on loopback, and keeps the cookie."""

    def __init__(self, url: str, port: int, tls: ssl.SSLContext | None) -> None:
        self._url, self._port, self._tls = urlsplit(url), port, tls
        self._cookie = ""

    def text(self, page: str = "") -> str:
        """The text of a page, without its markup."""
        return html.unescape(re.sub(r"<[^>]*>", "", self._fetch(page)))

    def sign_in(self, page: str = "login", **fields: str) -> bool:
        """Submits the form on `page` with these further fields, and returns whether that gave a cookie."""
        hidden = re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)"', self._fetch(page))
        self._fetch("login", urlencode(dict(hidden) | fields))
        return bool(self._cookie)

    def _fetch(self, page: str, form: str | None = None) -> str:
        headers = {"Host": self._url.netloc, "Cookie": self._cookie}
        if form:
            headers["Origin"] = f"{self._url.scheme}://{self._url.netloc}"
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self._port)) as connection:
            link = socket.create_connection(("127.0.0.1", self._port), LIMIT_S)
            connection.sock = self._tls.wrap_socket(link, server_hostname=self._url.hostname) if self._tls else link
            connection.request("POST" if form else "GET", f"{self._url.path}/{page}", form, headers)
            response = connection.getresponse()
            self._cookie = response.getheader("Set-Cookie", self._cookie).split(";")[0]
            return response.read().decode()


@contextlib.contextmanager
def browse(
    namespace: Namespace, target: str, port: int, url: str, tls: ssl.SSLContext | None = None
) -> Iterator[Browser]:
    """Forwards a free port to `port` of a target such as `service/zk-console`."""
    command = ["kubectl", f"--namespace={namespace.name}", "port-forward", "--address=127.0.0.1", target, f":{port}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as forward:
        try:
            local = re.search(r"127\.0\.0\.1:(\d+)", forward.stdout.readline() if forward.stdout else "")
            assert local, f"`{' '.join(command)}` did not start"
            yield Browser(url, int(local[1]), tls)
        finally:
            forward.terminate()
