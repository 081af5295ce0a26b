"""Apache Solr as a cloud: two nodes, collections of two replicas, documents."""

import time

from compat.migration.applications.jvm import Jvm
from compat.migration.applications.migration import PATIENCE_S, viewer
from compat.support.harness import free_port, until

ROOT = "/solr"
STAGE_S = 5

LOGGING = """
rootLogger.level=info
rootLogger.appenderRef.err.ref=err
appender.err.type=Console
appender.err.name=err
appender.err.target=SYSTEM_ERR
appender.err.layout.type=PatternLayout
appender.err.layout.pattern=%d %p %m (%c{1})%n
"""

HOME = """
<solr>
  <solrcloud>
    <str name="host">127.0.0.1</str>
    <int name="hostPort">{port}</int>
    <str name="hostContext">solr</str>
  </solrcloud>
</solr>
"""

#: The least that a collection needs to store documents that have a name only.
COLLECTION = {
    "solrconfig.xml": """
<config>
  <luceneMatchVersion>9.12</luceneMatchVersion>
  <schemaFactory class="ClassicIndexSchemaFactory"/>
  <updateHandler class="solr.DirectUpdateHandler2"><updateLog/></updateHandler>
  <requestHandler name="/select" class="solr.SearchHandler"/>
</config>
""",
    "schema.xml": """
<schema name="small" version="1.6">
  <fieldType name="string" class="solr.StrField"/>
  <fieldType name="long" class="solr.LongPointField" docValues="true"/>
  <field name="id" type="string" required="true"/>
  <field name="_version_" type="long" indexed="false" stored="false"/>
  <uniqueKey>id</uniqueKey>
</schema>
""",
}


class Node(Jvm):
    def __init__(self, directory, number, classpath, hosts):
        self.port = free_port()
        home = directory / f"node-{number}"
        home.mkdir()
        (home / "solr.xml").write_text(HOME.format(port=self.port))
        words = [f"-DzkHost={hosts}{ROOT}", *program(directory, classpath), "node", str(home), str(self.port)]
        super().__init__(directory, f"node-{number}", words, heap_mib=256)


def program(directory, classpath):
    return [f"-Dlog4j2.configurationFile={directory}/log4j2.properties", "-cp", classpath, "SolrLoad"]


class Solr:
    def __init__(self, directory, classpath, group):
        (directory / "log4j2.properties").write_text(LOGGING.strip())
        self.viewer = viewer(group)
        for name, text in COLLECTION.items():
            self.viewer.create(f"{ROOT}/configs/small/{name}", text.strip().encode(), makepath=True)
        self.nodes = [Node(directory, number, classpath, group.hosts) for number in range(2)]
        self.load = Jvm(directory, "load", [*program(directory, classpath), "load", group.hosts, ROOT])
        self.processes = [*self.nodes, self.load]

    def start(self):
        for node in self.nodes:
            node.start()
        self.registered = until(self.sessions, PATIENCE_S, "both nodes are up")
        self.load.start()

    def sessions(self):
        """The sessions that hold the nodes' names, once there are two."""
        names = [f"{ROOT}/live_nodes/127.0.0.1:{node.port}_solr" for node in self.nodes]
        stats = [self.viewer.retry(self.viewer.exists, name) for name in names]
        return all(stats) and [stat.ephemeralOwner for stat in stats]

    def work(self, stage):
        """A collection is created in each stage."""
        print(" ", self.load.ask(f"collection stage-{stage}"), flush=True)
        time.sleep(STAGE_S)

    def end(self):
        """The figures at the end, and what is wrong with them."""
        figures = dict(pair.split("=") for pair in self.load.ask("end").split("; "))
        problems = [] if figures["lost"] == "0" else [f"documents lost: {figures['lost']}"]
        if self.sessions() != self.registered:
            problems.append("a node has registered again")
        return figures, problems
