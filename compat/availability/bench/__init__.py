"""The subcommands of `python -m compat.availability`."""
