"""A campaign that runs the lock and election recipes of Curator and kazoo under faults.

    compat/.cache/venv/bin/python -m compat.recipes --help

`faults` makes and applies the schedule. `contenders` starts the two client programs, `CuratorContenders.java` and
`kazoo_contenders.py`. `events` finds overlaps in their output, `orphans` inspects their znodes, and `report` prints the
results. The tests are in `compat/availability/test_recipes.py`.
"""
