"""The code that the suites share."""
