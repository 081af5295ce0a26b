# An ensemble of three for production: docs/kubernetes/production.md. Contract: docs/spec/kubernetes.md 6, 7, 8, 10.
#   kubectl apply -k deploy/kubernetes/production/base
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- serviceaccount.yaml
- services.yaml
- poddisruptionbudget.yaml
- networkpolicy.yaml
- statefulset.yaml
images:
- name: oxkeeper
  newTag: 0.7.0
  # A tag can be moved, a digest cannot. In an overlay of yours, with the digest that your registry shows after the push:
  #   newName: registry.example.com/infra/oxkeeper
  #   digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
