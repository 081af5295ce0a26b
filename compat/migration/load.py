"""What clients do while servers are exchanged. Each keeps its session, and goes on with the next server at once."""

import time

from compat.migration.judge import REFUSED, WATCHES, Lock, Register
from compat.support import rawclient
from compat.support.rawclient import ops
from compat.support.resuming import Resuming, stop_all
from compat.support.servers import is_apache
from compat.support.sessions import connect
from compat.support.writers import Writers

ROOT = "/load"
LOCKS, KEPT = f"{ROOT}/locks", f"{ROOT}/kept"
REGISTERS = 2
#: Between two turns of a client that is no writer.
PERIOD_S = 0.05
#: How long a lock is held, and a watcher waits at a time.
HOLD_S, EVENT_WAIT_S = 0.02, 0.2
#: Shorter than that of the others, and only pings keep it.
KEPT_TIMEOUT_MS = 6000
SESSION_MOVED = -118


class Client(Resuming):
    """A client with a name, and a judge whom it tells what it sees."""

    def __init__(self, name, servers, judge, **options):
        super().__init__(servers, **{"period_s": PERIOD_S, **options})
        self.name, self.judge = name, judge

    def ask(self, request, *expected):
        """The reply; only expected errors come back."""
        reply = self.received(self.client.call(*request))
        if reply.err == SESSION_MOVED:
            raise rawclient.Closed("the session is elsewhere")
        if reply.err not in (rawclient.OK, *expected):
            self.judge.find(REFUSED, f"{self.name}: {reply}")
            raise rawclient.Closed("refused")
        return reply


class Reader(Client):
    """Reads a register, every other time after a sync. What it has seen it must see again, or something newer.

    After a sync it must also see what others have seen, except on a leader of Apache ZooKeeper, which can be
    stale then (docs/spec/quorum-protocol.md, section 13.2).
    """

    def __init__(self, name, servers, judge, register):
        super().__init__(name, servers, judge)
        self.register = register
        self.version = 0
        self.synced = False

    def turn(self):
        self.synced = not self.synced
        self.read(self.synced)

    def read(self, synced=False, watch=False):
        least = self.version
        if synced:
            least = max(least, self.register.newest)
            self.ask(ops.sync(self.register.path))
        value, stat = self.ask(ops.get_data(self.register.path, watch)).ok()
        if stat.version < least and synced and self.is_on_apache_leader():
            least = self.version
        how = f" by {self.name} on {self.servers[0]}" + (" with a sync" if synced else "")
        self.register.shows(value, stat.version, least, how)
        self.version = stat.version

    def is_on_apache_leader(self):
        """Whether the last reply came from a leader of Apache ZooKeeper. A change of role ends the connection."""
        server = self.servers[0]
        leads = is_apache(server.kind) and server.mode() == "leader"
        return leads and self.ask(ops.ping()) is not None


class Setter(Reader):
    """Reads a register and sets it, if nobody was faster."""

    def __init__(self, *fields):
        super().__init__(*fields)
        self.number = 0

    def turn(self):
        self.read()
        self.number += 1
        value = f"{self.name}:{self.number}".encode()
        before = self.register.sends(value)
        reply = self.ask(ops.set_data(self.register.path, value, self.version), rawclient.BAD_VERSION)
        if reply.err:
            self.register.refuses(value)
        else:
            self.version = reply.value.version
            self.register.acknowledges(value, self.version, before)


class Waiter(Client):
    """A client that listens between its turns."""

    def listen(self):
        """Whatever has come, after a while without anything: what keeps the session."""
        try:
            if not self.client.events:
                self.client.recv(EVENT_WAIT_S)
        except TimeoutError:
            self.ask(ops.ping())
        taken, self.client.events = self.client.events, []
        return taken


class Watcher(Reader, Waiter):
    """Reads a register only when its watch has told of a change; a new connection sets the watch again."""

    watching = False

    def connected(self):
        if self.watching:
            self.ask(ops.set_watches(self.session["last_zxid"], data=[self.register.path]))

    def turn(self):
        if not self.watching:
            self.read(watch=True)
            self.watching = True
        elif self.listen():
            self.watching = False

    def drop(self):
        if self.client is not None and self.client.events:
            self.watching = False  # told, and then disconnected
        super().drop()


class Counter(Reader, Waiter):
    """Counts the events of a persistent watch: each change of the register gives one."""

    events = first = last = 0

    def connected(self):
        self.read()
        self.first = self.version
        self.ask(ops.add_watch(self.register.path))
        self.read()
        self.last, self.events = self.version, 0

    def turn(self):
        self.events += len(self.listen())
        self.read()
        self.events += len(self.client.events)
        self.client.events = []
        if self.events < self.version - self.last:
            self.judge.find(WATCHES, f"{self.name}: {self.events} events, versions {self.last} to {self.version}")
            self.last, self.events = self.version, 0


class Locker(Client):
    """Takes a lock by the smallest sequence number below a node, and gives it back after a moment.

    It holds on while it has no connection: its session lasts, and with it the node.
    """

    def __init__(self, name, servers, judge, lock):
        super().__init__(name, servers, judge, period_s=HOLD_S)
        self.lock = lock
        self.holds = False
        self.own = []  # its nodes, until they are gone for sure

    def turn(self):
        if self.holds:
            self.ask(ops.exists(f"{LOCKS}/{self.own[0]}"))
            self.ending()
        elif self.own:
            self.ask(ops.delete(f"{LOCKS}/{self.own[0]}"), rawclient.NO_NODE)
            self.own.pop(0)
        else:
            self.queue()

    def queue(self):
        names = sorted(self.ask(ops.get_children(LOCKS)).ok(), key=lambda name: name.rpartition("-")[2])
        # More than one if a create whose reply was lost has made one after all.
        own = [name for name in names if name.rpartition("-")[0] == self.name]
        if not own:
            self.ask(ops.create(f"{LOCKS}/{self.name}-", flags=ops.EPHEMERAL_SEQUENTIAL))
        elif own[0] == names[0]:
            self.own, self.holds = own, True
            self.lock.enter(self.name)

    def ending(self):
        self.holds = False
        self.lock.leave(self.name)


class Keeper(Waiter):
    """Has an ephemeral node, and does nothing but to stay."""

    node = None

    def connected(self):
        if self.node is None:
            self.ask(ops.create(f"{KEPT}/{self.name}", flags=ops.EPHEMERAL), rawclient.NODE_EXISTS)
            self.node = (f"{KEPT}/{self.name}", self.client.session)

    def turn(self):
        self.listen()


class Load:
    """One client of each sort at each server; a context manager. Those that keep ephemerals stay until its end."""

    def __init__(self, servers, judge, write_period_s=0.005):
        self.judge = judge
        self.lock = Lock(judge)
        self.registers = [Register(f"{ROOT}/register-{number}", judge) for number in range(REGISTERS)]
        self.active, self.watchers, self.keepers = [], [], []
        self.prepare(servers)
        self.writers = Writers.roaming(servers, ROOT, len(servers), period_s=write_period_s)
        for at in range(len(servers)):
            turned = servers[at:] + servers[:at]
            register = self.registers[at % REGISTERS]
            self.active.append(Setter(f"setter-{at}", turned, judge, register))
            self.active.append(Reader(f"reader-{at}", turned, judge, register))
            self.active.append(Locker(f"locker-{at}", turned, judge, self.lock))
            self.watchers.append((Watcher, Counter)[at % 2](f"watcher-{at}", turned, judge, register))
            self.keepers.append(Keeper(f"keeper-{at}", turned, judge, timeout_ms=KEPT_TIMEOUT_MS))

    def prepare(self, servers):
        nodes = [ROOT, LOCKS, KEPT, *(register.path for register in self.registers)]
        with connect(servers[0]) as client:
            for node in nodes:
                client.call(*ops.create(node)).ok()
            client.close()

    @property
    def all(self):
        return [*self.writers, *self.active, *self.watchers, *self.keepers]

    def __enter__(self):
        for client in self.all:
            client.start()
        self.wait_progress()
        return self

    def __exit__(self, *_):
        stop_all(self.all)

    def wait_progress(self, seconds=40, writes=10):
        """Waits until every writer is acknowledged something again, and no client has ended by itself."""
        self.writers.wait_for_progress(seconds=seconds, writes=writes)
        assert not (dead := [client for client in self.all if not client.is_alive()]), f"ended: {dead}"

    def return_home(self):
        """Spreads the clients over the servers as they were at first."""
        for client in self.all:
            client.returning.set()

    def lost_sessions(self):
        lost = [(client.name, silence) for client in self.all for silence in client.expired]
        return [f"{name}: after {silence:.1f} s without a reply" for name, silence in lost]

    def finish(self):
        """Ends all but those that keep ephemerals, once every watcher has seen the last change."""
        stop_all([*self.writers, *self.active])
        for watcher in self.watchers:
            self.finish_watcher(watcher)
        stop_all(self.watchers)
        for register in self.registers:
            register.finish()

    def finish_watcher(self, watcher):
        newest = watcher.register.newest
        end = time.monotonic() + 5
        while watcher.version < newest and time.monotonic() < end:
            time.sleep(0.02)
        if watcher.version < newest:
            self.judge.find(WATCHES, f"{watcher.name} has seen version {watcher.version}, not {newest}")
        if isinstance(watcher, Counter) and watcher.events > newest - watcher.first:
            self.judge.find(WATCHES, f"{watcher.name}: {watcher.events} events, versions {watcher.first} to {newest}")
