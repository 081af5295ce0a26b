"""Servers with an AdminServer.

python -m pytest compat/admin [--kinds oxkeeper,apache-3.9.7]
"""
