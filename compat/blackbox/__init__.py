"""Clients, faults, damaged directories and mixed ensembles."""
