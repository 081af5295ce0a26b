"""Tests in a virtual machine whose kernel has only cgroup v2."""
