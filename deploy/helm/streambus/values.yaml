# The values of the StreamBus chart. docs/operations/kubernetes.md explains them by task.

# The number of brokers, at least 3. `helm upgrade` moves the data when it changes.
replicas: 3

image:
  repository: ghcr.io/streambus/streambus
  tag: "" # default: the chart's appVersion
  pullSecrets: [] # names of Secrets

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# Each broker's volume. Kubernetes does not let an upgrade change these.
storage:
  size: 20Gi
  className: "" # default: the cluster's default class

# Broker settings, as in `log.retention.hours: 72`. They override the chart's own. A change restarts the pods in turn.
config: {}

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. It encrypts the client listeners and the
  # console, and authenticates the brokers to each other.
  secretName: ""

users:
  # A Secret that turns on SASL and ACLs. Its key `users` has a NAME:PASSWORD line for each initial user, and its key
  # `admin-password` repeats the password of the admin, for the jobs that move data.
  secretName: ""
  admin: admin # the super user

zones:
  # Spread the pods evenly over the zones, and make each pod's zone its broker.rack.
  enabled: false
  # The pod label that has the zone. Default: topology.kubernetes.io/zone, which Kubernetes 1.35 and later copy from the node.
  podLabel: ""

external:
  # One Service per broker, and a listener on port 9094 that advertises RELEASE-N.DOMAIN.
  enabled: false
  domain: ""
  annotations: {} # for each Service
  sourceRanges: [] # the CIDRs that may connect; default: all
  insecure: false # allow external access without TLS and users

monitoring:
  # A PodMonitor and a PrometheusRule for the Prometheus Operator.
  enabled: false
  labels: {} # by which your Prometheus selects them

networkPolicy:
  enabled: true
  from: [] # NetworkPolicy peers that may connect, besides the pods of the namespace

scaling:
  balance: true # give new brokers their share of the replicas
  throttle: "" # bytes per second and broker for moving replicas, as in 50MB

# How long a pod that is told to stop waits until the cluster can spare it.
stopWaitSeconds: 900

# The user that the pods run as. `auto` leaves the user and the volumes' group to a platform that assigns them, as
# OpenShift does.
userID: 10001
groupID: 0 # which also owns the volumes; 0: the same as userID, a number or `auto`

# For the brokers' pods. The jobs get the node selector and the tolerations too.
nodeSelector: {}
tolerations: []
affinity: {}
podAnnotations: {}
priorityClassName: ""
serviceAccountName: "" # for the cloud's workload identity, as tiered storage may need
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
