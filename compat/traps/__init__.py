"""Servers and clients for the trap tests.

    python3 -m pytest compat/traps --kinds apache-3.9.7     proves the tests
    python3 -m pytest compat/traps --kinds oxkeeper         tests our server
    python3 -m pytest compat/traps --target 127.0.0.1:2181  tests a running server

A running server must have what VARIANTS["main"] names; tests that need another variant,
a restart or an ensemble are skipped with `--target`.
"""
