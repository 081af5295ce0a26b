"""This release beside the one before it.

    cargo xtask test upgrade      builds each release that `previous` names, and runs this suite with it
"""
