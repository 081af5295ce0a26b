"""Apache Kafka with its metadata in ZooKeeper: two brokers, a producer, a consumer."""

import json
import signal
import time

from kazoo.exceptions import NoNodeError

from compat.migration.applications.jvm import Jvm
from compat.migration.applications.migration import PATIENCE_S, viewer
from compat.support.harness import free_port, until

SESSION_TIMEOUT_S = 18
#: In which stages the controller's broker ends, and how.
ENDS = {2: signal.SIGTERM, 3: signal.SIGKILL, 5: signal.SIGKILL}

BROKER = """
broker.id={number}
listeners=PLAINTEXT://127.0.0.1:{port}
log.dirs={directory}/broker-{number}
zookeeper.connect={hosts}/kafka
zookeeper.session.timeout.ms={timeout_ms}
auto.create.topics.enable=false
default.replication.factor=2
offsets.topic.replication.factor=2
offsets.topic.num.partitions=4
num.network.threads=2
num.io.threads=4
log.cleaner.enable=false
"""

LOGGING = """
log4j.rootLogger=INFO, err
log4j.appender.err=org.apache.log4j.ConsoleAppender
log4j.appender.err.target=System.err
log4j.appender.err.layout=org.apache.log4j.PatternLayout
log4j.appender.err.layout.ConversionPattern=%d{ISO8601} %p %m (%c{1})%n
"""


class Broker(Jvm):
    def __init__(self, directory, number, classpath, hosts):
        self.number, self.port = number, free_port()
        settings = directory / f"broker-{number}.properties"
        timeout_ms = SESSION_TIMEOUT_S * 1000
        settings.write_text(
            BROKER.format(number=number, port=self.port, directory=directory, hosts=hosts, timeout_ms=timeout_ms)
        )
        words = [f"-Dlog4j.configuration=file:{directory}/log4j.properties", "-cp", classpath]
        super().__init__(directory, f"broker-{number}", [*words, "kafka.Kafka", str(settings)], heap_mib=256)


class Kafka:
    def __init__(self, directory, classpath, group):
        (directory / "log4j.properties").write_text(LOGGING)
        self.viewer = viewer(group)
        self.brokers = [Broker(directory, number, classpath, group.hosts) for number in range(2)]
        servers = ",".join(f"127.0.0.1:{broker.port}" for broker in self.brokers)
        logging = f"-Dlog4j.configuration=file:{directory}/log4j.properties"
        self.load = Jvm(directory, "load", [logging, "-cp", classpath, "KafkaLoad", servers])
        self.processes = [*self.brokers, self.load]
        self.registered = {}  # broker -> the session that holds its node
        self.problems = []

    def start(self):
        for broker in self.brokers:
            broker.start()
        for broker in self.brokers:
            self.wait_registered(broker)
        self.load.start()

    def wait_registered(self, broker):
        self.registered[broker] = until(lambda: self.session(broker), PATIENCE_S, f"{broker.name} is up")

    def read(self, path):
        """The JSON of one of Kafka's znodes, and the session that holds it; None, None if there is no such znode."""
        try:
            data, stat = self.viewer.retry(self.viewer.get, f"/kafka/{path}")
        except NoNodeError:
            return None, None
        return json.loads(data), stat.ephemeralOwner

    def session(self, broker):
        return self.read(f"brokers/ids/{broker.number}")[1]

    def controller(self):
        """The broker that is controller; None while there is none."""
        known, _ = self.read("controller")
        return known and self.brokers[known["brokerid"]]

    def work(self, stage):
        """A topic is created in each stage; in some the controller's broker ends."""
        self.create(f"stage-{stage}")
        time.sleep(3)
        self.show_gaps("with all brokers")
        if number := ENDS.get(stage):
            self.end_controller(number)
            self.create(f"stage-{stage}-later")
            self.show_gaps("with one broker")
        self.check_sessions()

    def create(self, topic):
        print(" ", self.load.ask(f"topic {topic}"), flush=True)

    def show_gaps(self, when):
        """The longest since they were last shown: those of a missing broker are Kafka's own."""
        print(f"  longest gaps {when}: {self.load.ask('gaps')}", flush=True)

    def end_controller(self, number):
        """Ends the controller's broker; returns when the other took over and both have everything again."""
        until(self.in_sync, PATIENCE_S, "all partitions have two replicas in sync")
        old = self.controller()
        began = time.monotonic()
        old.end(number)
        until(lambda: self.controller() not in (None, old), PATIENCE_S, "another broker is controller")
        taken_s = time.monotonic() - began
        until(lambda: self.session(old) is None, PATIENCE_S, "the node of the ended broker is gone")
        old.start()
        self.wait_registered(old)
        until(self.in_sync, PATIENCE_S, "all partitions have two replicas in sync")
        how = signal.Signals(number).name
        print(f"  {old.name} was controller and ended by {how}: another after {taken_s:.1f} s", flush=True)

    def in_sync(self):
        for topic in self.viewer.retry(self.viewer.get_children, "/kafka/brokers/topics"):
            for partition in self.read(f"brokers/topics/{topic}")[0]["partitions"]:
                state, _ = self.read(f"brokers/topics/{topic}/partitions/{partition}/state")
                if state is None or len(state["isr"]) < 2:
                    return False
        return True

    def check_sessions(self):
        """A broker whose session expired would have made its node anew."""
        for broker in self.brokers:
            if self.session(broker) != self.registered[broker]:
                self.problems.append(f"{broker.name} has registered again")
                self.registered[broker] = self.session(broker)

    def end(self):
        """The figures at the end, and what is wrong with them."""
        figures = dict(pair.split("=") for pair in self.load.ask("end").split("; "))
        wrong = [name for name in ("refused", "lost") if figures[name] != "0"]
        self.problems += [f"messages {name}: {figures[name]}" for name in wrong]
        return figures, self.problems
