"""The process tests and the benchmarks of failover, stalls and tail latency.

    compat/.cache/venv/bin/python -m pytest compat/availability     the tests
    compat/.cache/venv/bin/python -m compat.availability --help     the benchmarks

`links` delays or cuts the connections between members, `slow_fsync` delays their disks, and `cpu_limit` throttles
them. `short_sessions` has clients that count their disconnects. `grey` compares Oxkeeper with Apache ZooKeeper under
the same faults.
"""
