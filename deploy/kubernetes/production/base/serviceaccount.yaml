# Do not edit: `python -m pytest deploy/tests --update` generates this file from deploy/helm/oxkeeper.
# Without rights and without a token: the servers never ask the API server.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zk
  labels:
    app: zk
automountServiceAccountToken: false
