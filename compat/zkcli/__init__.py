"""Servers for the tests of the shell that scripts type.

    python3 -m pytest compat/zkcli             compares with expected.txt; needs no JVM
    python3 -m pytest compat/zkcli --record    writes expected.txt by the shell of Apache ZooKeeper 3.9.5

The server is ours, named by $OXKEEPER_BIN or the release build.
"""
