"""Closes a session with very many ephemerals, explicitly and by expiry, and checks every server afterwards.

    python3 -m compat.large_session --ephemerals 1000000

The ensemble has the default limits (tickTime 2000, initLimit 10, syncLimit 5, jute.maxbuffer unset). Oxkeeper leads;
one follower is Oxkeeper and the other is Apache ZooKeeper. Paths have 100 bytes. The exit status is 1 if a check fails.
"""
