# The console for `kubectl port-forward`, in an ensemble that requires logins and has a backup in a bucket.
console: {enabled: true}
sasl: {jaasSecret: zk-jaas, clients: required}
backup:
  url: s3://backups/zk
  credentialsSecret: zk-backup
  age:
    recipients: [age10glkflunwmm2gf0frech2p6kuuujkkg7su7cgmjwc0p3grzm9v8sa4h00k]
    identitySecret: zk-backup-age
  verify: {enabled: false}
