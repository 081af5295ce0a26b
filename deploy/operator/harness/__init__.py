"""Runs the operator and its ensembles on the Kubernetes cluster that `KUBECONFIG` names.

The fixtures in `tests/conftest.py` create these objects, and `../README.md` explains how to run the tests.
"""

from .api import Api, ApiError, Json
from .cluster import Cluster, Task
from .journal import Journal, Writes
from .namespace import Namespace
from .objects import API_VERSION, image, is_ready, merged, tool_pod
from .operator import Operator
from .outages import Outages
from .waiting import figures, holds, say, wait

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
