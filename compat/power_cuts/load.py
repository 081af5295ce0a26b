"""Writers whose every write can be checked, also after later writes have replaced its data.

A writer changes its znodes in turn, so the sum of their versions is the number of its writes that the tree contains.
That number determines the version and the data that each znode must have.
"""

import contextlib
import random

from compat.support import rawclient
from compat.support.rawclient import ops

ZNODES = 8
#: The limits of the size of a write in bytes, and the share of the writes for each limit.
SIZES = {200: 0.70, 8 << 10: 0.20, 100 << 10: 0.08, 600 << 10: 0.02}
#: The numbers of writes that are sent together.
DEPTHS = (1, 1, 2, 8, 24)
#: The data of a write is a part of this.
NOISE = random.Random(0).randbytes(2 * max(SIZES))


class LostWrites(AssertionError):
    """The tree lacks a write that was acknowledged, or that a client has read."""


class Writer:
    """One series of writes, which continues across restarts with new sessions."""

    def __init__(self, name: str, seed: int) -> None:
        self.paths = [f"/{name}-{index}" for index in range(ZNODES)]
        self.seed = f"{name} {seed}"
        self.random = random.Random(self.seed)
        #: The tree must contain at least `durable` and at most `sent` writes of the series.
        self.durable = self.sent = 0
        self.acknowledged = 0

    def data(self, number: int) -> bytes:
        draw = random.Random(f"{self.seed} {number}")
        limit = draw.choices(list(SIZES), list(SIZES.values()))[0]
        start = draw.randrange(max(SIZES))
        return NOISE[start : start + draw.randint(1, limit)]

    def create_znodes(self, client: rawclient.Client) -> None:
        for reply in client.call_all([ops.create(path) for path in self.paths]):
            reply.ok()

    def run(self, client: rawclient.Client, may_be_refused: bool = False) -> None:
        """Writes until the server closes the connection, or refuses a write while it `may_be_refused`."""
        with client, contextlib.suppress(rawclient.Closed):
            while True:
                numbers = range(self.sent, self.sent + self.random.choice(DEPTHS))
                self.sent = numbers.stop
                writes = [ops.set_data(self.paths[number % ZNODES], self.data(number)) for number in numbers]
                for xid in client.send_all(writes):
                    reply = client.reply(xid)
                    if may_be_refused and reply.err == ops.BAD_ARGUMENTS:
                        return
                    reply.ok()
                    self.durable += 1
                    self.acknowledged += 1

    def check(self, client: rawclient.Client) -> None:
        """Checks that the tree has exactly a prefix of the series, with all acknowledged writes.

        The series continues after that prefix, so further members must have the same one.
        """
        replies = client.call_all([ops.get_data(path) for path in self.paths])
        if any(reply.err == ops.NO_NODE for reply in replies):
            raise LostWrites(f"one of {self.paths} is missing at {client.address}")
        znodes = [reply.ok() for reply in replies]
        count = sum(stat.version for _, stat in znodes)
        found = f"{client.address} has {count} writes to {self.paths[0]} and its siblings"
        if count < self.durable:
            raise LostWrites(f"{found}, but {self.durable} were acknowledged or read")
        assert count <= self.sent, f"{found}, but at most {self.sent} are possible"
        for index, (data, stat) in enumerate(znodes):
            numbers = range(index, count, ZNODES)
            assert stat.version == len(numbers), f"{found}, but {self.paths[index]} has version {stat.version}"
            assert data == (self.data(numbers[-1]) if numbers else b""), f"{self.paths[index]} has wrong data"
        self.durable = self.sent = count
