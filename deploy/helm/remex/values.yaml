# The defaults create the same cluster as deploy/kubernetes. docs/how-to/deploy/kubernetes.md explains the
# settings. values.schema.json has the valid values.

# The number of nodes. 3 nodes tolerate one failure, 5 nodes two. Before you decrease it, see "Fewer nodes"
# in docs/how-to/deploy/kubernetes.md.
replicas: 3

image:
  repository: remex
  # The default is the appVersion of the chart.
  tag: ""
  # A digest like sha256:… replaces the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of all objects. The default is the name of the release.
fullnameOverride: ""

# More settings of `remex serve`, for example {max-value-bytes: 64KiB}. See docs/reference/cli.md.
settings: {}

# APIs of other stores, each on its own port: raft-example, hraftd, raftexample or tailfeather.
# Example: [{name: hraftd, port: 11000}]
dialects: []

# The listen address of the nodes. Use [::] in a cluster with IPv6 only.
listenHost: 0.0.0.0

service:
  # ClusterIP, NodePort or LoadBalancer. Until `remex auth enable`, every client that can reach the
  # service can read and write all keys.
  type: ClusterIP
  annotations: {}

storage:
  size: 10Gi
  # "" is the default storage class.
  storageClassName: ""
  # Whether to keep the volumes when the StatefulSet is deleted, and when `replicas` decreases.
  whenDeleted: Retain
  whenScaled: Retain

resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 2Gi

podDisruptionBudget:
  enabled: true
networkPolicy:
  enabled: true

podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "7480"
  prometheus.io/path: /metrics
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# Replaces the default, which prefers a separate machine for each pod.
affinity: {}
