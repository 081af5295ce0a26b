"""Changes of who serves whom: dynamic reconfiguration, read-only mode, local sessions.

    compat/.cache/venv/bin/python -m pytest compat/membership --kinds apache-3.9.7            proves the tests
    compat/.cache/venv/bin/python -m pytest compat/membership --kinds oxkeeper                 tests our server
    compat/.cache/venv/bin/python -m pytest compat/membership --kinds apache-3.9.7,oxkeeper,mixed
"""
