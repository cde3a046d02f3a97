# The values of the StreamBus chart. docs/operations/kubernetes.md explains them by task.

# The name of the objects. Default: the release's name; as a dependency, followed by the chart's name or alias.
# Changing it creates another cluster with new volumes.
fullnameOverride: ""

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

# Allow clients without TLS or authentication. Otherwise tls.secretName and users.secretName are required.
insecure: false

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. It encrypts the client listeners and the
  # console, and authenticates the brokers to each other.
  secretName: ""
  # The CA certificates to trust instead of that Secret's ca.crt, as trust-manager writes them. Name one of the two sources.
  trustBundle:
    configMapName: ""
    secretName: ""
    key: ca.crt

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
  # One Service per broker, and a listener on port 9094 that advertises NAME-N.DOMAIN.
  enabled: false
  domain: ""
  annotations: {} # for each Service
  sourceRanges: [] # the CIDRs that may connect; default: all
  insecure: false # like `insecure`, but for external access too

monitoring:
  # A PodMonitor and a PrometheusRule for the Prometheus Operator.
  enabled: false
  labels: {} # by which your Prometheus selects them

networkPolicy:
  enabled: true
  from: [] # NetworkPolicy peers that may connect, besides the pods of the namespace

mesh:
  # For pods with an Istio or Linkerd sidecar: make it a native one, and let the brokers' own traffic bypass it.
  enabled: false

restore:
  # Run `streambus restore` instead of the brokers, from the remote.storage.url in `config` into the first volume.
  enabled: false
  args: [] # more of its flags, as in [--at, 2h]

mirror:
  # HOST:PORT of a primary's brokers. It makes this cluster a standby, with one Deployment of `streambus mirror`.
  from: ""
  secretName: "" # a Secret with the primary's CA and credentials, mounted at /etc/streambus/source
  args: [] # more of its flags, as in [--from-tls-ca=/etc/streambus/source/ca.crt]
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 2Gi}

scaling:
  balance: true # give new brokers their share of the replicas
  throttle: "" # bytes per second and broker for moving replicas, as in 50MB

# How long a pod that is told to stop waits until the cluster can spare it.
stopWaitSeconds: 900

# The user that the pods run as. `auto` leaves the user and the volumes' group to a platform that assigns them, as
# OpenShift does.
userID: 10001
groupID: 0 # which also owns the volumes; 0: the same as userID, a number or `auto`

# The seccomp profile of the brokers' containers. The default is RuntimeDefault, which blocks io_uring. To allow it, copy
# deploy/seccomp.json to /var/lib/kubelet/seccomp/streambus.json on each node, and set
# {type: Localhost, localhostProfile: streambus.json}.
seccompProfile: {}

# For the brokers' pods. The jobs get the node selector and the tolerations too.
nodeSelector: {}
tolerations: []
affinity: {}
podAnnotations: {}
podLabels: {}
priorityClassName: ""
serviceAccountName: "" # for the cloud's workload identity, as tiered storage may need
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# For the pods of the jobs that scale and restore, and of the mirror.
jobs:
  podAnnotations: {}
  podLabels: {}
