"""Black-box tests of ClickHouse Keeper's extensions, which docs/spec/keeper-extensions.md specifies.

    compat/.cache/venv/bin/python -m pytest compat/keeper      the tests
    compat/.cache/venv/bin/python -m compat.keeper --help      Apache ZooKeeper follows many extension writes

`wire` has the requests and a connection that decodes their replies. `workload` generates writes together with the
results that the specification prescribes. `embedded` runs ClickHouse's own client. `real` runs a real Keeper, and
`differential` generates the requests that compare it with Oxkeeper. The tests of these two are in compat/clickhouse.
"""
