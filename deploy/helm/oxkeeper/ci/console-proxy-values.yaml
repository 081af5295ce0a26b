# The console behind an authenticating proxy, below a path. It does not mount the folder of the backup.
console:
  enabled: true
  url: https://tools.example.com/zk/
  proxy: {secret: zk-console-proxy, userHeader: X-Auth-Request-Email, admins: [ana@example.com, ben@example.com]}
ports: {client: 2281, admin: 8081}
tls: {mode: both, secret: zk-certificate}
backup:
  url: /var/lib/zookeeper-backup/zk
  volume: {persistentVolumeClaim: {claimName: shared}}
  verify: {enabled: false}
image: {pullSecrets: [registry]}
nodeSelector: {disk: ssd}
tolerations:
- {key: dedicated, operator: Exists}
podLabels: {team: infra}
extraEnv:
- {name: TZ, value: UTC}
networkPolicy:
  extraEgress:
  - ports: [{port: 80, protocol: TCP}]
