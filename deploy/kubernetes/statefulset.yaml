apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: remex
  labels:
    app.kubernetes.io/name: remex
    app.kubernetes.io/instance: remex
  annotations:
    # See upgrade-guard.yaml.
    remex/upgrade-guard: "true"
spec:
  serviceName: remex-peers
  selector:
    matchLabels:
      app.kubernetes.io/name: remex
      app.kubernetes.io/instance: remex
  replicas: 3
  # Starts all pods at once. The nodes create the cluster together, and after a power cut a node is ready
  # only when a second node runs.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # With this field, a deleted pod returns with the new template. So an update can repair a broken pod.
    rollingUpdate:
      partition: 0
  # Gives the nodes time to elect a leader before the next pod is updated.
  minReadySeconds: 5
  # Kubernetes never deletes data.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  template:
    metadata:
      labels:
        app.kubernetes.io/name: remex
        app.kubernetes.io/instance: remex
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7480"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: remex
      automountServiceAccountToken: false
      # Service links are environment variables like REMEX_PORT, which the node would read as settings.
      enableServiceLinks: false
      # The preStop hook takes 5 s, and a node stops within 10 s.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Changing the group of all files at every start would take long on a large volume.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: remex
                    app.kubernetes.io/instance: remex
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: remex
              app.kubernetes.io/instance: remex
      containers:
        - name: remex
          image: remex
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: REMEX_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # The folder keeps the data apart from other files on the volume. Do not change this path once
            # a volume has data.
            - name: REMEX_DATA_DIR
              value: /var/lib/remex/data
            - name: REMEX_LISTEN
              value: 0.0.0.0:7480
            - name: REMEX_PEER_LISTEN
              value: 0.0.0.0:7481
            - name: REMEX_ADVERTISE
              value: http://$(REMEX_NAME).remex-peers.$(POD_NAMESPACE).svc:7480
            - name: REMEX_PEER_ADVERTISE
              value: $(REMEX_NAME).remex-peers.$(POD_NAMESPACE).svc:7481
            # The first three nodes create the cluster, in any order. Later nodes join through them. Both
            # settings stay the same when the number of pods changes.
            - name: REMEX_JOIN
              value: >-
                remex-0.remex-peers.$(POD_NAMESPACE).svc:7481,remex-1.remex-peers.$(POD_NAMESPACE).svc:7481,remex-2.remex-peers.$(POD_NAMESPACE).svc:7481
            - name: REMEX_EXPECT
              value: "3"
            - name: REMEX_LOG_FORMAT
              value: json
          ports:
            - name: client
              containerPort: 7480
            - name: peer
              containerPort: 7481
          # A node listens after it has read its data, which can take minutes. A restart would begin again.
          startupProbe:
            httpGet:
              path: /livez
              port: client
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          # Fails only if a restart can help. It succeeds without a leader, and while the node catches up or
          # repairs its data.
          livenessProbe:
            httpGet:
              path: /livez
              port: client
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Fails while the node cannot serve requests: no leader, catching up, shutting down, disk full.
          readinessProbe:
            httpGet:
              path: /readyz
              port: client
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            # Kubernetes removes the pod from the services first, so that clients do not connect to a node
            # that is shutting down.
            preStop:
              sleep:
                seconds: 5
          # There is no CPU limit, because throttling delays heartbeats and causes elections. The memory limit is about
          # the worst case in docs/reference/limits.md, without `remex kube undo`. A node usually needs much less.
          resources:
            requests:
              cpu: 500m
              memory: 512Mi
            limits:
              memory: 5Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/remex
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        # Without storageClassName, Kubernetes uses the default storage class.
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
