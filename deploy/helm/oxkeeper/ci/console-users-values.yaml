# The console with its own users and certificate, in an ensemble with TLS only, Kerberos and a super user.
console:
  enabled: true
  url: https://zk.example.com
  usersSecret: zk-console-users
  tlsSecret: zk-console-tls
  service: {type: LoadBalancer, annotations: {example.com/internal: "true"}}
  clients:
  - ipBlock: {cidr: 10.0.0.0/8}
  allowWrites: [/app, /locks]
  backupIdentity: true
  resources: {requests: {cpu: 100m, memory: 1Gi}, limits: {memory: 1Gi}}
replicas: 5
scaling: {enabled: true, firstMembers: 3, passwordSecret: zk-super}
tls: {mode: only, secret: zk-certificate, trustBundle: authorities}
sasl:
  jaasSecret: zk-jaas
  toolsJaasKey: tools.conf
  clients: required
  kerberos: {keytabSecret: zk-keytab, configMap: krb5}
backup:
  url: gs://backups/zk
  credentialsSecret: zk-backup
  credentialsKey: key.json
  age:
    recipients: [age10glkflunwmm2gf0frech2p6kuuujkkg7su7cgmjwc0p3grzm9v8sa4h00k]
    identitySecret: zk-backup-age
  verify: {enabled: false}
