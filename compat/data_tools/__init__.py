"""Data directories of live servers for the tests of the log and snapshot tools.

    python3 -m pytest compat/data_tools

The tools are ours, by $OXKEEPER_BIN or the release build; they are compared with the reference's Java classes.
"""
