"""Every page loads against Apache ZooKeeper, and names what that server does not offer."""

import re

import pytest
from playwright.sync_api import expect

from compat.console import audit
from compat.console.views import VIEWS, address_of
from compat.console.world import World

WHITELIST = "4lw.commands.whitelist"
SETUPS = {
    "default": {WHITELIST: None},
    "only-srvr": {WHITELIST: None, "admin.enableServer": "false"},
    "all-commands": {WHITELIST: "*", "admin.enableServer": "false"},
}
#: The panel of each view that lacks something, and the words with which a panel can say why.
INCOMPLETE = {
    "overview": "members",
    "timeline": "events",
    "load": "paths",
    "ended": "ended",
    "watches": "watches",
    "backups": "status",
}
REASON = re.compile("Apache ZooKeeper|Oxkeeper|whitelist")
#: A transfer needs Oxkeeper, and the page of a session needs a list of the sessions.
STATUSES = {"transfer": [409], "session": [200, 503]}


@pytest.mark.parametrize("setup", SETUPS)
@pytest.mark.parametrize("version", ["3.8.6", "3.9.7"])
def test_every_page_loads_and_names_what_is_unavailable(visit, tmp_path, version, setup):
    with World(tmp_path, f"apache-{version}", pace=0.5, **SETUPS[setup]) as world:
        with world.console("--allow-writes") as console:
            admin = visit(console).sign_in()
            expect(admin.heading()).to_contain_text(re.compile("is healthy|is serving"))
            expect(admin.rows("members").filter(has_text="follower")).to_have_count(2)
            found = []
            for view in VIEWS:
                status = admin.open(address_of(view, world))
                audit.screenshot(admin, f"apache-{version}-{setup}/{view}")
                if status not in STATUSES.get(view, [200]):
                    found.append(f"{view} has status {status}: {admin.page.get_by_role('main').inner_text()}")
                elif view in INCOMPLETE and not REASON.search(text := admin.panel(INCOMPLETE[view]).inner_text()):
                    found.append(f"{view} does not say what is unavailable: {text}")

            admin.open(VIEWS["data-json"])
            expect(admin.panel("content")).to_contain_text("9007199254740993")
            admin.open(VIEWS["lock"])
            expect(admin.rows("queue")).to_have_count(4)
            admin.open("locks")
            expect(admin.panel("locks")).to_contain_text("/election/scheduler")
            admin.open("sizes")
            expect(admin.page.locator("tbody tr").first).to_contain_text("tenants")
            assert not found, "\n".join(found)
