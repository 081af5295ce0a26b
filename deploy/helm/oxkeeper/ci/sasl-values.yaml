# Clients and members log in with passwords, and the number of members can change.
sasl: {jaasSecret: zk-jaas, clients: required, quorum: required}
scaling: {enabled: true, firstMembers: 3, passwordSecret: zk-super}
