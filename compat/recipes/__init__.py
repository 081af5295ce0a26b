"""A campaign that runs the lock and election recipes of Oxkeeper, Curator and kazoo under faults.

    compat/.cache/venv/bin/python -m compat.recipes --help

`faults` makes and applies the schedule. `contenders` starts the client programs: `CuratorContenders.java`,
`kazoo_contenders.py`, `command_contenders.py`, and `lock-contenders` of the crate `oxkeeper-bench`. `events` finds
overlaps and backward tokens in their output, `orphans` inspects their znodes, and `report` prints the
results. The tests are in `compat/availability/test_recipes.py`.
"""
