"""Cuts the power of servers under write load, on real ext4 and XFS. `python -m compat.power_cuts --help` has options.

    campaign   the cuts, the restarts and their results
    layout     the directories of a server, with and without `dataLogDir`
    deletion   the files that are deleted under a running member before a cut
    load       the writers, and the check that the tree has each acknowledged write
    activity   the file operations that a cut aims at and interrupts
"""
