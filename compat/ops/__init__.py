"""The commands that show and examine ensembles, against live ones of ours and of Apache's.

    compat/.cache/venv/bin/python -m pytest compat/ops --kinds oxkeeper,apache-3.9.7
"""
