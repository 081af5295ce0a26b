"""Tells the releases in `previous` apart."""

import subprocess

from compat.support import harness


def is_before_ensemble_ids() -> bool:
    """Whether the earlier release lacks ensemble ids, and with them backups, fast failover and Keeper's extensions."""
    listing = subprocess.check_output([harness.binary(harness.PREVIOUS), "--help"], text=True)
    # The command `recover` came with the ids.
    return "\n  recover " not in listing
