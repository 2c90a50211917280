# The defaults create the same cluster as deploy/kubernetes. docs/how-to/deploy/kubernetes.md explains the
# settings. values.schema.json has the valid values.

# The number of nodes. 3 nodes tolerate one failure, 5 nodes two. Before you decrease it, see
# "Add and remove nodes" in docs/how-to/deploy/kubernetes.md.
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

# To refuse clients without a certificate, also set settings.require-client-cert to true. The liveness probe then
# only checks that the port is open.
tls:
  # The Secret with the certificates, which turns TLS on. By default, all pods share its tls.crt and tls.key, and
  # trust its ca.crt. The certificate needs these hosts, where NAME is the name of the release:
  #   NAME.NAMESPACE.svc
  #   *.NAME-peers.NAMESPACE.svc, or this host with the name of each pod
  # deploy/helm/cert-manager.yaml lets cert-manager issue it.
  secretName: ""
  # Whether the Secret has POD.crt and POD.key for each pod instead, and ca.crt. Leave ca.key out of the Secret.
  # This command creates the files of one pod:
  #   remex cert issue --node NAME-0=NAME-0.NAME-peers.NAMESPACE.svc,NAME.NAMESPACE.svc
  perPod: false

# Gives the nodes access to the target of `remex backup schedule`.
backup:
  # A Secret whose keys become environment variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and so on.
  # After a change of the Secret, restart the pods with `kubectl rollout restart`.
  credentialsSecret: ""
  # An existing volume claim, which all pods mount at /backups. It needs the access mode ReadWriteMany.
  claimName: ""

serviceAccount:
  # For example {eks.amazonaws.com/role-arn: ARN}, which gives the nodes a role for backups in S3.
  # After a change, restart the pods with `kubectl rollout restart`.
  annotations: {}

# A PodMonitor for the Prometheus Operator.
podMonitor:
  enabled: false
  # The labels by which your Prometheus selects monitors, for example {release: prometheus}.
  labels: {}
  # With users: a Secret whose key `token` has the token of any user.
  tokenSecret: ""
  # With settings.require-client-cert: a Secret with a client certificate in tls.crt and tls.key.
  clientCertSecret: ""

service:
  # ClusterIP, NodePort or LoadBalancer. Until `remex auth enable`, every client that can reach the
  # service can read and write all keys.
  type: ClusterIP
  annotations: {}

storage:
  size: 10Gi
  # "" is the default storage class. Local disks are faster than network disks, and Remex repairs a node that has
  # lost its disk.
  storageClassName: ""
  # Whether to keep the volumes when the StatefulSet is deleted, and when `replicas` decreases.
  whenDeleted: Retain
  whenScaled: Retain

# There is no CPU limit, because throttling delays heartbeats and causes elections. The memory limit is about
# the worst case in docs/reference/limits.md, without `remex kube undo`. A node usually needs much less.
resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 5Gi

# Lets a rolling update stop a pod only while all pods are ready. The guard is a ValidatingAdmissionPolicy, which
# has no namespace: turn it off if you may not create such objects. It stays after `helm uninstall`, without effect.
upgradeGuard:
  enabled: true
podDisruptionBudget:
  enabled: true
networkPolicy:
  enabled: true

# With TLS, the chart adds prometheus.io/scheme. Annotations cannot name a CA or a token: see podMonitor.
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
