"""Who may come in, and how connections are protected: TLS, certificates, SASL.

    compat/.cache/venv/bin/python -m pytest compat/security --kinds apache-3.9.5            proves the tests
    compat/.cache/venv/bin/python -m pytest compat/security --kinds oxkeeper,mixed           tests our server
"""
