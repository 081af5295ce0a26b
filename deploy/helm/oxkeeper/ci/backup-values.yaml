# An encrypted backup in an S3-compatible store with a private CA, and a release that is restored from it.
backup:
  url: s3://backups/zk
  endpoint: https://s3.storage.svc:9000
  region: us-east-1
  credentialsSecret: zk-backup
  caSecret: storage-ca
  retention: 30d
  age:
    recipients: [age10glkflunwmm2gf0frech2p6kuuujkkg7su7cgmjwc0p3grzm9v8sa4h00k]
    identitySecret: zk-backup-age
  verify:
    resources: {requests: {cpu: 100m, memory: 1Gi}, limits: {memory: 1Gi}}
  restore: {timeline: 1, time: "2026-03-01T09:30:00Z"}
