"""The campaign that compares Oxkeeper with Apache ZooKeeper under grey faults, in which nothing is quite dead.

`cells` lists the combinations of a fault, a victim and a configuration. `trial` runs one cell once on one kind of
server: it builds a `scene` with a `network` and `clients`, and applies one of the `faults`. `results` stores the runs,
`verdict` compares them, `tables` prints them, and `campaign` decides what to run next.
"""
