"""Tells the releases in `previous` apart."""

import subprocess

from compat.support import harness


def is_before_ensemble_ids() -> bool:
    """Whether the earlier release lacks ensemble ids, and with them backups, fast failover and Keeper's extensions."""
    listing = subprocess.check_output([harness.binary(harness.PREVIOUS), "--help"], text=True)
    # The command `recover` came with the ids.
    return "\n  recover " not in listing


def is_before_leases() -> bool:
    """Whether the earlier release lacks leases. While such a member follows, a current leader announces no timeout."""
    version = subprocess.check_output([harness.binary(harness.PREVIOUS), "--version"], text=True)
    return version.split()[1].startswith(("0.1.", "0.2."))
