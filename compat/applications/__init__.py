"""Kafka, Solr and HBase on three members, through a kill of the leader and through their own failovers.

    cargo xtask test applications

Each test installs its application from Maven Central when it first runs. The code that starts the applications and
their clients is in `compat.migration.applications`.
"""
