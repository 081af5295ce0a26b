"""Reaches a Kubernetes cluster, watches its pods and runs a journal, for `kubernetes/e2e` and the operator's tests."""
