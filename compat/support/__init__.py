"""The code that the suites share.

    harness, commands              servers of every kind as processes, and the commands of `oxkeeper`
    rawclient, sessions, clients   a client that shows every byte, its `connect`, and kazoo clients
    writers, resuming, oracle      a write load that runs through faults, and the check of its acknowledged writes
    population, slow_link, disk    a tree with every type of znode, slow readers, and a reader of transaction logs
    testbed                        slow volumes that can lose power, and delayed links
    servers, checks                servers with production settings, and checks of their failover
    links, slow_fsync              proxies that delay or cut the links between members, and delayed disks
    memory_limit, bulk             a cgroup for each server, and requests in great numbers
    pytest_plugin, needs, skips    time limits, and the selection of tests by tier and by what they need
    manual                         the code blocks of the docs
    runner, measure, report        the frame, the measurements and the tables of the benchmarks
"""
