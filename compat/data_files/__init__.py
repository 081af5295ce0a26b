"""Does at random what operators do to data files. `python -m compat.data_files --help` has the options.

    plan       the setup and the actions that a seed stands for
    history    the writes of the clients, and every tree that has existed
    files      volumes, copies and clean-up jobs
    site       the servers of one run, and their findings
    judge      the check of the served trees, and the steps that messages name
    actions    carries out a plan
    campaign   the verdict on a seed, for which Apache ZooKeeper may run the same plan
"""
