"""Judges a resource as Argo CD does with the shipped health check, and as tools that follow kstatus do."""

import yaml
from lupa.lua51 import LuaRuntime

from deploy.harness.api import Json

from .operator import CHART


def argo_health(resource: Json) -> str:
    """Runs the check in Lua 5.1, which Argo CD implements, and without the libraries that it withholds."""
    checks = yaml.safe_load((CHART / "files/argocd-health.yaml").read_text())["data"]
    lua = LuaRuntime()
    lua.execute("string, math, io, os = nil")
    lua.globals().obj = lua.table_from(resource, recursive=True)
    return lua.execute(checks[f"resource.customizations.health.oxkeeper.internal_{resource['kind']}"]).status


def kstatus(resource: Json) -> str:
    """Applies the rules of kstatus for custom resources."""
    status, generation = resource.get("status", {}), resource["metadata"]["generation"]
    conditions = {one["type"]: one["status"] for one in status.get("conditions", [])}
    if status.get("observedGeneration", generation) != generation or conditions.get("Reconciling") == "True":
        return "InProgress"
    if conditions.get("Stalled") == "True":
        return "Failed"
    return "Current" if conditions.get("Ready", "True") == "True" else "InProgress"
