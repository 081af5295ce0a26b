"""Migration: an ensemble of Apache ZooKeeper becomes one of ours under load, server by server, and Apache's again.

    python3 -m compat.migration                                     every cell of the matrix
    python3 -m compat.migration --cells '3.9.7/*/3/*' --seed 7      some of them
    python3 -m compat.migration --chaos 30 --with apache-3.8.6      both kinds together, killed again and again

Each server is replaced on its own data directory and zoo.cfg. `load` is what clients do meanwhile, `judge` what they
were promised, `cells` the ensembles, `steps` the replacements, `chaos` the long run.
"""
