# Every value of the chart, changed from its default, except the name, `insecure`, the restore and the mirror.
replicas: 4
image: {repository: registry.example.com/streambus, tag: 1.2.3, pullSecrets: [registry]}
resources: {limits: {memory: 8Gi}}
storage: {size: 1Ti, className: fast}
config:
  log.retention.bytes: 100000000000
  auto.create.topics.enable: false
  sasl.enabled.mechanisms: [SCRAM-SHA-512, PLAIN]
tls: {secretName: tls, trustBundle: {configMapName: roots, key: bundle.pem}}
users: {secretName: users, admin: root}
zones: {enabled: true}
external:
  enabled: true
  domain: kafka.example.com
  annotations: {example.com/scheme: internal}
  sourceRanges: [192.0.2.0/24]
monitoring: {enabled: true, labels: {release: prometheus}}
networkPolicy:
  from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
mesh: {enabled: true}
scaling: {balance: false, throttle: 50MB}
stopWaitSeconds: 60
nodeSelector: {pool: brokers}
tolerations: [{key: brokers, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [nvme]}]}]
podAnnotations: {example.com/team: streams}
podLabels: {team: streams}
priorityClassName: high
serviceAccountName: streambus
extraEnv: [{name: AWS_REGION, value: eu-west-1}]
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /scratch}]
jobs: {podAnnotations: {example.com/job: "yes"}, podLabels: {team: operations}}
