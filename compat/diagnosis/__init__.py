"""Checks on real processes that `oxkeeper status`, the console and the alerts tell the truth."""
