"""This release beside the one before it.

    cargo xtask test upgrade      builds the release that `previous` names and runs this
"""
