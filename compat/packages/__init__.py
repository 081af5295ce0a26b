"""The files of a release, installed on clean machines."""
