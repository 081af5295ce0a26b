"""ZooKeeper's C client and go-zookeeper against servers of any kind.

    cargo xtask test clients

Each library is linked into a small driver program, `driver.c` or `go/main.go`. Both speak the line protocol that
`compat.native_clients.drivers` describes, so one test covers both libraries.
"""
