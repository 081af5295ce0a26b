"""What observers cost their ensemble: throughput of writes, and CPU time of leader and followers for each.

    python3 -m compat.observer_cost --observers 0,10,50

Three servers under a load of `oxkeeper bench`, on one machine. The observers are connections that do what one must and
read everything, but keep nothing: what is left of two cores belongs to the servers. They turn to the leader, or to
its followers as observer masters.
"""
