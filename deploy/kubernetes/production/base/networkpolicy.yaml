# Who may talk to the servers, and with whom they may talk. Only a network plugin that enforces policies heeds this.
#
# Kubelet's probes (8080) come from the pod's own node. Most plugins always let the node's traffic in; with one that does
# not, add an ipBlock of the node addresses to the rule of 7000 and 8080, else no member becomes ready.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zk
  labels:
    app: zk
spec:
  podSelector:
    matchLabels:
      app: zk
  policyTypes: [Ingress, Egress]
  ingress:
  # The protocol between servers knows no password: nobody else gets there.
  - from:
    - podSelector:
        matchLabels:
          app: zk
    ports:
    - port: 2888
      protocol: TCP
    - port: 3888
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: 2181
      protocol: TCP
  # Clients are pods of this namespace with this label. For those of another one, add its namespaceSelector.
  - from:
    - podSelector:
        matchLabels:
          zookeeper-client: "true"
    ports:
    - port: 2181
      protocol: TCP
  # Monitoring: kubectl label namespace <where Prometheus runs> zookeeper-monitoring=true
  - from:
    - namespaceSelector:
        matchLabels:
          zookeeper-monitoring: "true"
    ports:
    - port: 7000
      protocol: TCP
    - port: 8080
      protocol: TCP
  egress:
  # DNS, wherever it is: in a pod, or at an address of the node.
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  # Peers. Without this rule a policy that denies the rest looks like an election that never ends.
  - to:
    - podSelector:
        matchLabels:
          app: zk
    ports:
    - port: 2888
      protocol: TCP
    - port: 3888
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: 2181
      protocol: TCP
