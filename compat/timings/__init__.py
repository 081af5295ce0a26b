"""The benchmark behind `cargo xtask timings`.

    __main__, results     the command line, and the rows with their tables and their JSON file
    sites, meter          the servers and links of a row, and the measurement of a command or a function
    trees, pipeline       the inputs, and the pipelined requests that are the baseline where Apache ZooKeeper has none
    apache                Apache ZooKeeper's tools

Each other module has functions that yield the rows of a group.
"""
