"""Leaking applications on an ensemble with real limits of memory and disk."""
