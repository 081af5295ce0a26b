"""Real applications run while their ensemble moves from Apache ZooKeeper to Oxkeeper and back, server by server.

    compat/.cache/venv/bin/python -m compat.migration.applications kafka
    compat/.cache/venv/bin/python -m compat.migration.applications curator --apache apache-3.8.6
    compat/.cache/venv/bin/python -m compat.migration.applications solr --kill

Each server keeps its data directory, its ports and its zoo.cfg; only the program changes. The applications may notice
a reconnect, and nothing else; at the end the trees of all servers are alike. Maven installs the applications; only the
small programs that use them are kept here.
"""
