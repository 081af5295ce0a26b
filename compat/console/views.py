"""The pages of the console, as addresses that show something in the staged ensemble."""

from compat.console import content
from compat.console.browser import address
from compat.console.world import World

SETTINGS = "/config/checkout/settings"
ELECTION = "/election/scheduler"

#: `{session}` stands for the session of an application.
VIEWS = {
    "overview": "",
    "runbook": address("runbook", name="no-quorum"),
    "runbook-list": address("runbook", name="symptoms"),
    "transfer": "transfer",
    "timeline": address("timeline", all="yes"),
    "load": "load",
    "sessions": "sessions",
    "ended": "ended",
    "watches": "watches",
    "session": "session?id={session}",
    "data-root": "data",
    "data-json": address("data", path=SETTINGS),
    "data-binary": address("data", path="/config/search/bloom-filter"),
    "data-gzip": address("data", path="/config/search/synonyms.json.gz", view="gzip"),
    "data-acl": address("data", path=content.GUARDED),
    "data-quota": address("data", path=content.LIMITED),
    "data-children": address("data", path="/tenants/acme/shards/00"),
    "sizes": "sizes",
    "search": address("search", path="/kafka", text="state"),
    "create": address("create", path="/config/new"),
    "edit": address("edit", path=SETTINGS),
    "acl": address("acl", path=content.GUARDED),
    "delete": address("delete", path="/tenants/acme"),
    "locks": "locks",
    "lock": address("locks", path=ELECTION),
    "backups": "backups",
    "changes": address("changes", path="/tenants"),
    "history": address("history", path=SETTINGS),
    "account": "account",
}


def address_of(view: str, world: World) -> str:
    return VIEWS[view].format(session=world.sessions["checkout"])
