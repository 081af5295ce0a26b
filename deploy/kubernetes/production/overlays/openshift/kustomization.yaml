# OpenShift's policy restricted-v2 assigns the user and group ids itself, and refuses a pod that names others. Add this
# directory to the `components` of your kustomization.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: StatefulSet
    name: zk
  patch: |
    - op: remove
      path: /spec/template/spec/securityContext/runAsUser
    - op: remove
      path: /spec/template/spec/securityContext/runAsGroup
    - op: remove
      path: /spec/template/spec/securityContext/fsGroup
