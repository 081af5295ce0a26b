# Argo CD's health checks for the operator's resources, as a patch of its ConfigMap:
#   kubectl patch configmap argocd-cm --namespace argocd --patch-file argocd-health.yaml
data:
  resource.customizations.health.oxkeeper.internal_OxkeeperCluster: &check |
    local status = obj.status or {}
    -- A task that has ended under an earlier operator has only its phase.
    local ended = {Succeeded = "Healthy", Rejected = "Degraded", Failed = "Degraded"}
    if ended[status.phase or ""] then
      return {status = ended[status.phase], message = status.message}
    end

    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready = conditions.Ready
    if ready == nil or status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "Waiting for the operator to examine this resource."}
    end

    local health = "Progressing"
    if obj.spec.paused or ready.reason == "ClusterPaused" then
      health = "Suspended"
    elseif ready.status == "True" then
      health = "Healthy"
    elseif conditions.Stalled and conditions.Stalled.status == "True" then
      health = "Degraded"
    end
    return {status = health, message = ready.message}
  resource.customizations.health.oxkeeper.internal_OxkeeperTask: *check
  resource.customizations.health.oxkeeper.internal_OxkeeperZnode: *check
