"""The parts of `python -m compat.console measure`."""
