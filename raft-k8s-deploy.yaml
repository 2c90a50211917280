# The three nodes that `make k8s-deploy` creates. Edit this file to fit your cluster:
#
# - Each pod needs its own machine. With fewer than three, remove `affinity` from the StatefulSet.
# - The volumes have the default storage class. For another one, add `storageClassName` to `volumeClaimTemplates`.
# - Every client that reaches raft-apiservice can read and write all keys. To limit that, add `loadBalancerSourceRanges`.
#
# `make k8s-manifest` replaces the rest of this file with the objects of deploy/raft-k8s.
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  name: remex
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  name: raft-apiservice
spec:
  ports:
  - name: client
    port: 7777
    targetPort: client
  selector:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  name: remex
spec:
  ports:
  - name: client
    port: 7480
    targetPort: client
  selector:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  name: remex-peers
spec:
  clusterIP: None
  ports:
  - name: client
    port: 7480
    targetPort: client
  - name: peer
    port: 7481
    targetPort: peer
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    remex/upgrade-guard: "true"
  labels:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  name: remex
spec:
  minReadySeconds: 5
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/instance: remex
      app.kubernetes.io/name: remex
  serviceName: remex-peers
  template:
    metadata:
      annotations:
        prometheus.io/path: /metrics
        prometheus.io/port: "7480"
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/instance: remex
        app.kubernetes.io/name: remex
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/instance: remex
                app.kubernetes.io/name: remex
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args:
        - serve
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: REMEX_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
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
        - name: REMEX_JOIN
          value: remex-0.remex-peers.$(POD_NAMESPACE).svc:7481,remex-1.remex-peers.$(POD_NAMESPACE).svc:7481,remex-2.remex-peers.$(POD_NAMESPACE).svc:7481
        - name: REMEX_EXPECT
          value: "3"
        - name: REMEX_LOG_FORMAT
          value: json
        - name: REMEX_MAX_KEY_CHARS
          value: "4096"
        - name: REMEX_MAX_VALUE_BYTES
          value: 1536KiB
        image: remex:0.7.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: client
          periodSeconds: 10
          timeoutSeconds: 5
        name: remex
        ports:
        - containerPort: 7480
          name: client
        - containerPort: 7481
          name: peer
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: client
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 5Gi
          requests:
            cpu: 500m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 900
          httpGet:
            path: /livez
            port: client
          periodSeconds: 2
          timeoutSeconds: 2
        volumeMounts:
        - mountPath: /var/lib/remex
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: remex
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: remex
            app.kubernetes.io/name: remex
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
  updateStrategy:
    rollingUpdate:
      partition: 0
    type: RollingUpdate
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  name: remex
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/instance: remex
      app.kubernetes.io/name: remex
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: remex-upgrade-guard
spec:
  matchConstraints:
    objectSelector:
      matchLabels:
        app.kubernetes.io/instance: remex
        app.kubernetes.io/name: remex
    resourceRules:
    - apiGroups:
      - ""
      apiVersions:
      - v1
      operations:
      - DELETE
      resources:
      - pods
  paramKind:
    apiVersion: apps/v1
    kind: StatefulSet
  validations:
  - expression: '!variables.applies || params.status.?readyReplicas.orValue(0) >=
      params.spec.replicas'
    message: the update waits until all pods are ready; if a pod needs the update
      to become ready, delete that pod
  - expression: '!variables.applies || variables.staying >= params.spec.replicas ||
      variables.revision != params.status.?currentRevision.orValue('''')'
    message: the update waits for a pod that is terminating, or for the deletion of
      a pod with an earlier, unfinished update
  variables:
  - expression: params.metadata.?annotations['remex/upgrade-guard'].orValue('') ==
      'true' && oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.uid
      == params.metadata.uid) && !has(params.metadata.deletionTimestamp)
    name: isGuarded
  - expression: oldObject.metadata.labels[?'controller-revision-hash'].orValue('')
    name: revision
  - expression: (request.userInfo.username in ['system:kube-controller-manager', 'system:serviceaccount:kube-system:statefulset-controller']
      || (!request.userInfo.username.startsWith('system:') && (variables.revision
      != params.status.?updateRevision.orValue('') || params.metadata.generation !=
      params.status.?observedGeneration.orValue(0)))) && int(oldObject.metadata.name.substring(size(params.metadata.name)
      + 1)) < params.spec.replicas
    name: isUpdate
  - expression: '!has(oldObject.metadata.deletionTimestamp) && oldObject.status.?phase.orValue('''')
      == ''Running'' && oldObject.status.?conditions.orValue([]).exists(it, it.type
      == ''Ready'' && it.status == ''True'')'
    name: isServing
  - expression: variables.isGuarded && variables.isUpdate && variables.isServing
    name: applies
  - expression: 'params.status.?currentReplicas.orValue(0) + (params.status.?currentRevision
      == params.status.?updateRevision ? 0 : params.status.?updatedReplicas.orValue(0))'
    name: staying
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: remex-upgrade-guard
spec:
  paramRef:
    name: remex
    parameterNotFoundAction: Allow
  policyName: remex-upgrade-guard
  validationActions:
  - Deny
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/instance: remex
    app.kubernetes.io/name: remex
  name: remex
spec:
  ingress:
  - ports:
    - port: client
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/instance: remex
          app.kubernetes.io/name: remex
    ports:
    - port: peer
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: remex
      app.kubernetes.io/name: remex
  policyTypes:
  - Ingress
