"""The raw result of one run, and its JSON file."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Self

#: The groups of clients: those that start on the victim, those that start elsewhere, and those with large requests.
VICTIM, OTHERS, BULK = "victim", "others", "bulk"


@dataclass
class Suffered:
    """What one live client has suffered."""

    name: str
    group: str
    disconnects: int = 0
    expiries: int = 0
    failures: int = 0
    #: The longest time in which the client had a request to make and none succeeded.
    gap_s: float = 0


@dataclass
class Run:
    """One run of one cell on one kind of server."""

    #: The cell's definition. A stored run of another definition is not reused.
    cell: str
    #: The reason why the run proves nothing, if it could not run or its fault took no effect.
    problem: str | None = None
    clients: list[Suffered] = field(default_factory=list)
    #: For each dead client, the seconds by which its lock outlived its session timeout. None if it was never freed.
    locks: dict[str, float | None] = field(default_factory=dict)
    #: The number of servers that have ended by themselves.
    crashes: int = 0
    #: The timeline, for a reader who looks for a cause.
    events: list[str] = field(default_factory=list)

    def save(self, file: Path) -> None:
        temporary = file.with_suffix(".new")
        temporary.write_text(json.dumps(asdict(self), indent=1) + "\n")
        temporary.replace(file)

    @classmethod
    def load(cls, file: Path) -> Self:
        fields = json.loads(file.read_text())
        return cls(**fields | {"clients": [Suffered(**client) for client in fields["clients"]]})
