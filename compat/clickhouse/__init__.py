"""Two real ClickHouse servers do the same work on Apache ZooKeeper and on Oxkeeper, while members are killed.

`cargo xtask test clickhouse` installs the servers and runs `test_scenario.py`.

    launch.py       runs the ClickHouse server that a wheel of chDB contains
    server.py       configures one such server and queries it
    cluster.py      two servers on an ensemble of three members, and the faults
    replication.py  the steps that use ClickHouse's ordinary features
    edges.py        the steps in which Keeper's extensions could make a difference

The files `test_keeper_*.py` run a real ClickHouse Keeper, which the same stage installs.
"""
