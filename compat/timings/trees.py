"""The trees that the rows work on, and the requests that do the same work as a command."""

import itertools
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Literal

from compat.support import bulk
from compat.support.bulk import Request
from compat.support.rawclient import ops
from compat.timings import pipeline
from compat.timings.sites import Site

ROOT = "/t"
#: Every name below the root begins with this, so that a check can count the znodes in any output.
PREFIX = "n0"
_FAN_OUT = 4
_LARGE_VALUE_BYTES = 100_000
#: The data is cut from this text, so that it neither repeats nor needs escapes.
_TEXT = random.Random(0).randbytes(1 << 20).hex().encode()
#: The number of znodes whose data and ACL a check compares.
_SAMPLE = 200


@dataclass(frozen=True)
class Tree:
    """A tree of `size` znodes with 100 bytes, in which a parent has four children.

    In the shape `wide`, all have one parent. In `acls`, each has an ACL of its own. In `values`, there are a hundredth
    as many znodes with a thousand times the data.
    """

    shape: Literal["deep", "wide", "values", "acls"]
    size: int

    @property
    def count(self) -> int:
        """The number of znodes, including the root."""
        return self.size // 100 if self.shape == "values" else self.size

    def __str__(self) -> str:
        words = {"values": "of 100 kB", "acls": "with an ACL each"}
        return f"{self.count:,} {words.get(self.shape, self.shape)}"

    @cached_property
    def _suffixes(self) -> list[str]:
        suffixes = [""]
        for number in range(1, self.count):
            parent = 0 if self.shape == "wide" else (number - 1) // _FAN_OUT
            suffixes.append(f"{suffixes[parent]}/n{bulk.name(number)}")
        return suffixes

    def paths(self, root: str = ROOT) -> list[str]:
        """All paths, with each parent before its children."""
        return [root + suffix for suffix in self._suffixes]

    def data(self, number: int) -> bytes:
        start = number * 7919 % (len(_TEXT) - _LARGE_VALUE_BYTES)
        return _TEXT[start : start + (_LARGE_VALUE_BYTES if self.shape == "values" else 100)]

    def acl(self, number: int) -> list[ops.ACL]:
        own = [ops.ACL(ops.READ, "digest", f"user{number}:hash")] if self.shape == "acls" else []
        return [*ops.OPEN_ACL, *own]

    def creates(self, root: str = ROOT) -> Iterator[Request]:
        for number, path in enumerate(self.paths(root)):
            yield ops.create(path, self.data(number), self.acl(number))

    def deletes(self, root: str) -> Iterator[Request]:
        return map(ops.delete, reversed(self.paths(root)))

    def each(self, *builders: Callable[[str], Request], root: str = ROOT) -> Iterator[Request]:
        """These requests for every znode."""
        return (build(path) for path in self.paths(root) for build in builders)

    def plant(self, site: Site, root: str = ROOT) -> None:
        """Creates the tree quickly, with multis."""
        batches = itertools.batched(self.creates(root), 5 if self.shape == "values" else 1000, strict=False)
        pipeline.send(site, map(ops.multi, batches))
        assert self.is_at(site, root), "the tree was not created"

    def is_at(self, site: Site, root: str = ROOT, acl: list[ops.ACL] | None = None) -> bool:
        """Compares the number of znodes, and a sample of them. With `acl`, all must have that ACL."""
        with site.connect(is_direct=True) as client:
            if client.call(*ops.get_all_children_number(root)).value != self.count - 1:
                return False
            for number in {0, self.count - 1, *random.Random(0).choices(range(self.count), k=_SAMPLE)}:
                path = root + self._suffixes[number]
                data, entries = (reply.ok()[0] for reply in client.call_all([ops.get_data(path), ops.get_acl(path)]))
                if data != self.data(number) or sorted(entries) != sorted(acl or self.acl(number)):
                    return False
            client.close()
        return True


def descendants(site: Site, root: str) -> int | None:
    """The number of znodes below `root`, or None if it does not exist."""
    with site.connect(is_direct=True) as client:
        reply = client.call(*ops.get_all_children_number(root))
        client.close()
    return None if reply.err == ops.NO_NODE else int(reply.ok())
