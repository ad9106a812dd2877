image:
  # Required: the repository to which you pushed the image of cluster/deploy/Dockerfile.
  repository: ""
  # The default is the chart's appVersion. Quote a tag such as 1.0 or 007, which YAML would read as a number.
  tag: ""
  pullSecrets: []

# The number of nodes. With three or more, the crash of one fails no call.
nodes: 3
# Memory for entries on each node. The container gets 320 MiB more.
memoryMiB: 1024
# The CPU request of each node. A node uses at most one core, and has no CPU limit.
cpu: "1"
# How long a stopping node may take to hand over its keys. The pod gets 65 s more, for preStop and a snapshot.
stopTimeoutSeconds: 120

# The name of a Secret that has the cluster secret under the key `secret`. Without it, the chart generates one.
# Set it if you deploy with `helm template` or Argo CD, which would generate another secret on every run.
existingSecret: ""

redis:
  # Whether to accept Redis clients on port 6379.
  enabled: true
  # Whether a connection's commands on different keys run concurrently, in any order. Set it for an application
  # that shares one Redis connection among its requests: see docs/redis.md.
  unordered: false
  # Whether nodes act as a Redis Cluster and answer MOVED. Set it only if all Redis clients are cluster clients.
  redirects: false

readiness:
  # Whether a node leaves the Service while it cannot reach half of the nodes, so that Redis clients reconnect to
  # another. A last survivor then gets no new connections either, although it could serve reads.
  quorum: false

persistence:
  # Whether each node writes snapshots to a volume, so that entries survive a restart of all nodes.
  # Kubernetes does not allow changes to these three values after the installation.
  enabled: true
  # The size of each volume. The default is the installed size, or else four times memoryMiB,
  # and at least 4Gi. Set it if you deploy with `helm template` or Argo CD, which cannot see the installed size.
  size: ""
  # The default is the cluster's default storage class.
  storageClass: ""

# Node options as environment variables, such as `RINGHOLD_RECOVER: never`. They override the chart's own.
env: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
