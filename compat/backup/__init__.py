"""The process tests and the benchmark of continuous backup.

    compat/.cache/venv/bin/python -m pytest compat/backup     the tests
    compat/.cache/venv/bin/python -m compat.backup --help     the benchmark

`site` starts servers with backup settings and runs the commands. `s3` provides an S3 server on loopback.
"""
