"""The tests and benchmarks that run servers as processes. Run them from the root of the repository:

    compat/.cache/venv/bin/python -m pytest compat/SUITE
    compat/.cache/venv/bin/python -m compat.PROGRAM --help

Each subpackage is a suite or a program, except for `support`, which has the code that they share.
"""
