"""Requests pages as a browser does, but without its CPU time, which would disturb the measurements."""

import contextlib
import html
import http.client
import re
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

from compat.console.processes import Console

#: The pause of the console's script between two refreshes.
REFRESH_S = 1
_LIMIT_S = 90


class Tab:
    """A login with one connection."""

    def __init__(self, console: Console) -> None:
        self._connection = http.client.HTTPConnection("127.0.0.1", console.port, timeout=_LIMIT_S)
        self._headers: dict[str, str] = {}
        form = self.get(console.next_link().removeprefix(console.url))
        fields = urlencode(dict(re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)"', form)))
        headers = {"Origin": console.url.rstrip("/"), "Content-Type": "application/x-www-form-urlencoded"}
        self._connection.request("POST", "/login", fields, headers)
        with self._connection.getresponse() as response:
            assert response.status == 303, response.read()
            self._headers["Cookie"] = response.headers["Set-Cookie"].partition(";")[0]
        self.close()

    def get(self, address: str) -> str:
        self._connection.request("GET", f"/{address}", headers=self._headers)
        with self._connection.getresponse() as response:
            page = response.read().decode()
            assert response.status == 200, f"/{address} has status {response.status}: {page}"
        return page

    def close(self) -> None:
        """Closes the connection. The next request opens another one."""
        self._connection.close()


def rows(page: str, panel: str) -> list[list[str]]:
    """The texts of the cells of a panel's table."""
    section = page.partition(f'<section id="{panel}"')[2].partition("</section>")[0]
    cells = (re.findall(r"<td.*?</td>", row, re.S) for row in section.partition("<tbody>")[2].split("<tr")[1:])
    return [[html.unescape(re.sub(r"<[^>]*>", "", cell)).strip() for cell in row] for row in cells]


@contextlib.contextmanager
def kept_open(console: Console, address: str, browsers: int = 1) -> Iterator[None]:
    """Refreshes a page during the `with` block, in browsers that each have a login of their own."""
    tabs, is_done = [Tab(console) for _ in range(browsers)], threading.Event()

    def refresh(index: int) -> None:
        pause_s = REFRESH_S * index / browsers
        with contextlib.closing(tabs[index]) as tab:
            while not is_done.wait(pause_s):
                tab.get(address)
                pause_s = REFRESH_S

    with ThreadPoolExecutor(max(1, browsers)) as pool:
        results = pool.map(refresh, range(browsers))
        try:
            yield
        finally:
            is_done.set()
        list(results)
