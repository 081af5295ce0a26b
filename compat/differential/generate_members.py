"""Steps from a seed for an ensemble: the requests of generate.py to all its servers, and changes of its members.

Servers 2 and 3 always stay participants, and one at a time of the others changes its role, so that 3 can go on leading.
"""

from collections import namedtuple

from compat.differential.ensemble import CONFIG, LEADER, EnsemblePair, ReadOnlyPair
from compat.differential.generate import Generator
from compat.support.rawclient import ops

#: Who changes the members; the servers of its connection keep their roles.
CHANGER = "s"


def entry(sid, role="participant"):
    return f"server.{sid}=127.0.0.1:{{quorum{sid}}}:{{election{sid}}}:{role};127.0.0.1:{{client{sid}}}"


VERSIONS = [-1, -1, -1, -1, 0, 5, -2, 2**63 - 1, -2**63]
#: These change nothing, or only observers that nobody has started.
LEAVING = [
    None, None, "", "99", "9", "9,99", "9,9", " 9", "9 ", "9, 99", ",", ",9,", "-9", "+9", "09", "9;99", "one", "9.0",
    "9223372036854775808", "server.9", "\n",
]
JOINING = [
    None, None, "", ",", " ", "server.9", "server.9=", "=", "9=127.0.0.1:1:2:observer;3", "server.9=127.0.0.1",
    "server.9=127.0.0.1:1:2", "server.9=127.0.0.1:1:2;", "server.9=127.0.0.1:1:1;3", "server.9=127.0.0.1:x:2;3",
    "server.9=127.0.0.1:1:x;3", "server.9=127.0.0.1:1:2;x", "server.9=127.0.0.1:1:2:boss;3",
    "server.9=127.0.0.1:1:2:observer:;3", "server.9=127.0.0.1:1:2:observer:4;3",
    "server.9=127.0.0.1:1:2:observer;1:2:3", "server.9=127.0.0.1:1:70000;3", "server.9=127.0.0.1:1:2:observer;70000",
    "server.9=127.0.0.1:-1:2:observer;3", "server.9=127.0.0.1:1:2:observer;-1", "server.9=127.0.0.1:1:2:observer;3",
    "server.9=127.0.0.1:1:2:OBSERVER;3", "server.9=127.0.0.1:1:2:observer;127.0.0.1:3",
    "server.09=127.0.0.1:1:2:observer;3", "server.-9=127.0.0.1:1:2:observer;3", "server.+9=127.0.0.1:1:2:observer;3",
    "server.nine=127.0.0.1:1:2;3", "server.=127.0.0.1:1:2;3", "server=127.0.0.1:1:2;3",
    "a.b.9=127.0.0.1:1:2:observer;3", "server.9 = 127.0.0.1:1:2:observer;3", " server.9=127.0.0.1:1:2:observer;3 ",
    "server.9=[::1]:1:2:observer;[::1]:3", "server.9=::1:1:2:observer;3", "server.9=127.0.0.1:0:2:observer;0",
    "server.9= 127.0.0.1:1:2:observer; 3", "server.9=127.0.0.1: 1:2:observer;3",
    "server.9=127.0.0.1:1:2: observer ;3", "server.9=127.0.0.1:1:2:observer;:3", "server.9=:1:2:observer;3",
    "server.9=127.0.0.1:1:2:observer;127.0.0.1:3,server.9=127.0.0.1:4:5:observer;127.0.0.1:6",
    "server.9=127.0.0.1:1:2:observer|127.0.0.1:3:4:observer;5", "server.9=127.0.0.1:1:2:observer;3=4",
    "server.8=192.0.2.1:1:2;3,server.9=192.0.2.1:2:4;5",
    "server.8=192.0.2.1:1:2;192.0.2.1:3,server.9=192.0.2.1:3:4;5", "group.1=1:2:3", "weight.1=2", "version=5",
    "tickTime=5", "server.9=127.0.0.1:1:2:observer;3,server.10",
]
WHOLE = [
    "", ",", "nonsense", "server.2", entry(3), f"{entry(3)},server.9=127.0.0.1:1:2;3",
    f"{entry(2)},{entry(3)},tickTime=500", f"{entry(2)},{entry(3)},version=x", f"{entry(2)},{entry(3)},group.1=2",
    f"{entry(2)},{entry(3)},group.1=2:3,group.2=3", f"{entry(2)},{entry(3)},group.1=2:x",
    f"{entry(2)},{entry(3)},group.x=2:3", f"{entry(2)},{entry(3)},weight.2=x",
    "server.8=127.0.0.1:1:2,server.9=127.0.0.1:1:2", "server.8=127.0.0.1:1:2:observer",
    f"{entry(3)},{entry(2, 'observer')}", "server.8=127.0.0.1:1:2;3,server.9=127.0.0.1:1:2;3,version=7",
    f"{entry(3)},server.8=127.0.0.1:1:2,server.9=127.0.0.1:1:2", "server.3,server.2",
    "server.x=127.0.0.1:1:2;3,server.9=127.0.0.1:1:2;3", "=", "server.9=127.0.0.1:1:70000;3", "group.1=1",
    "weight.1=1", "version=1", f"{entry(2)},{entry(3)},weight.2=1", f"{entry(2)},{entry(3)},group.1=2:3,weight.2=x",
]


def can_be_decoded(name, path, *fields):
    """Whether the reference can make one of its objects of this part of a multi, and the target too.

    A part without a path is odd enough for the target to refuse the multi (-5). If it also has an ephemeral that a
    local session may not make, the reference says that first (-120).
    """
    if path is None:
        return False
    if name in ("create", "create2", "create_container", "create_ttl"):
        # Some leave out the access list and the flags.
        acl, flags = fields[-2:] if isinstance(fields[-1], int) else (ops.OPEN_ACL, 0)
        return acl is not None and flags in ((5, 6) if name == "create_ttl" else range(5))
    return name in ("delete", "set_data", "check")


class MemberGenerator(Generator):
    """`moving` seeds change the roles of servers, which takes a while."""

    #: Reads: to a write that cannot be decoded the reference's learners never answer.
    bodied_ops = [3, 4, 6, 8, 12, 17, 18, 22, 101, 103, 104, 105, 106]

    def __init__(self, seed):
        super().__init__(seed)
        self.quota = False
        self.moving = seed // len(KINDS) % 8 == 0
        self.roles = {1: "participant", 4: "observer"}

    def steps(self, count):
        changer = [("connect", CHANGER, {"at": self.rng.choice([2, LEADER])}),
                   ("call", CHANGER, [("auth", "digest", ops.SUPER_PASSWORD)])]
        return changer + super().steps(count)

    def step(self):
        roll = self.rng.random()
        if roll < 0.03 and self.moving:
            return ("call", CHANGER, [self.move()])
        if roll < 0.10:
            return ("call", CHANGER, [self.make_reconfig([*VERSIONS, "now", "now", "now"])])
        if roll < 0.12:
            return ("word", self.rng.choice(["srvr", "isro", "conf"]), self.server())
        return super().step()

    def server(self):
        return self.rng.choice([1, 2, LEADER, 4])

    def where(self):
        return {"at": self.server()}

    # Changes of members.

    def move(self):
        """One server gets another role, by one of the two ways to say so."""
        rng = self.rng
        sid = rng.choice([1, 4])
        role = rng.choice([role for role in (None, "participant", "observer") if role != self.roles[sid]])
        self.roles[sid] = role
        version = rng.choice([-1, "now"])
        if rng.random() < 0.4:
            others = [entry(sid, role) for sid, role in self.roles.items() if role]
            members = [entry(2), entry(LEADER), *others]
            rng.shuffle(members)
            return ("reconfig", None, None, rng.choice(",\n").join(members), version)
        if role is None:
            return ("reconfig", None, str(sid), None, version)
        return ("reconfig", entry(sid, role), rng.choice([None, str(sid), "99"]), None, version)

    def make_reconfig(self, versions=VERSIONS):
        """A request that moves no server, if it succeeds at all."""
        rng = self.rng
        members = rng.choice(WHOLE) if rng.random() < 0.3 else None
        return ("reconfig", rng.choice(JOINING), rng.choice(LEAVING), members, rng.choice(versions))

    def make_multi(self):
        """Without parts that cannot be decoded: with local sessions the reference's leader reads such a multi twice,
        and the second time does what stands before the bad part."""
        name, parts = super().make_multi()
        return (name, [part for part in parts if can_be_decoded(*part)])

    def make_read(self):
        kind, path, watch = super().make_read()
        return (kind, CONFIG if self.rng.random() < 0.15 else path, watch)

    def make_add_watch(self):
        name, path, mode = super().make_add_watch()
        return (name, CONFIG if self.rng.random() < 0.15 else path, mode)


class ReaderGenerator(Generator):
    """For a server that serves readers only: most connections say that they are such."""

    def __init__(self, seed):
        super().__init__(seed)
        self.quota = False

    def where(self):
        return {"read_only": self.rng.random() < 0.97}


#: What the ensembles of a run are like, and who makes its steps.
Kind = namedtuple("Kind", "pair settings generator")
LOCAL = {"localSessionsEnabled": "true"}
UPGRADED = {**LOCAL, "localSessionsUpgradingEnabled": "true"}
KINDS = {
    "members": Kind(EnsemblePair, {}, MemberGenerator),
    "local-sessions": Kind(EnsemblePair, LOCAL, MemberGenerator),
    "upgraded-sessions": Kind(EnsemblePair, UPGRADED, MemberGenerator),
    "fixed-members": Kind(EnsemblePair, {"reconfigEnabled": "false"}, MemberGenerator),
    "read-only": Kind(ReadOnlyPair, UPGRADED, ReaderGenerator),
}


def settings_for(kind: Kind, steps: list[tuple]) -> dict[str, str]:
    """The servers' settings for a run. A run that resumes a session turns off the election hold, because its move
    records use zxids that Apache ZooKeeper does not use (docs/spec/failover.md 4)."""
    resumes = any(step[0] == "connect" and "of" in step[2] for step in steps)
    return kind.settings | ({"oxkeeper.electionHoldTime": "0"} if resumes else {})
