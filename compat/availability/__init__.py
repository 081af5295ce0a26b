"""The process tests and the benchmarks of failover, stalls and tail latency.

    compat/.cache/venv/bin/python -m pytest compat/availability     the tests
    compat/.cache/venv/bin/python -m compat.availability --help     the benchmarks

`cpu_limit` throttles the members, and `short_sessions` has clients that count their disconnects. `grey` compares
Oxkeeper with Apache ZooKeeper under the same faults.
"""
