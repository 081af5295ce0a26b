"""Runs the operator and its ensembles on the Kubernetes cluster that `KUBECONFIG` names.

The fixtures in `tests/conftest.py` create these objects, and `../README.md` explains how to run the tests.
"""

from deploy.harness.api import Api, ApiError, Json
from deploy.harness.journal import Journal, Writes
from deploy.harness.namespace import Namespace
from deploy.harness.objects import API_VERSION, image, is_ready, merged, tool_pod
from deploy.harness.waiting import figures, holds, say, wait

from .cluster import Cluster, Task
from .operator import Operator
from .outages import Outages

__all__ = [
    "API_VERSION",
    "Api",
    "ApiError",
    "Cluster",
    "Journal",
    "Json",
    "Namespace",
    "Operator",
    "Outages",
    "Task",
    "Writes",
    "figures",
    "holds",
    "image",
    "is_ready",
    "merged",
    "say",
    "tool_pod",
    "wait",
]
