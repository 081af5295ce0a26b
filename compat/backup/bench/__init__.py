"""The subcommands of `python -m compat.backup`. Each module has `add_arguments` and `run`."""
