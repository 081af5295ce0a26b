"""A server for the tests of `oxkeeper shell`.

    python3 -m pytest compat/shell

The server is ours, named by $OXKEEPER_BIN or the release build.
"""
