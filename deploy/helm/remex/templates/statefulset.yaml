{{- include "remex.check" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "remex.fullname" . }}
  labels:
    {{- include "remex.labels" . | nindent 4 }}
  {{- if include "remex.isGuarded" . }}
  annotations:
    remex/upgrade-guard: "true"
  {{- end }}
spec:
  serviceName: {{ include "remex.peers" . }}
  selector:
    matchLabels:
      {{- include "remex.selector" . | nindent 6 }}
  replicas: {{ .Values.replicas }}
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
  # By default, Kubernetes never deletes data.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.storage.whenDeleted }}
    whenScaled: {{ .Values.storage.whenScaled }}
  template:
    metadata:
      labels:
        {{- include "remex.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- $annotations := merge (dict) (.Values.podAnnotations | default dict) }}
      {{- if and (.Values.tls).secretName (hasKey $annotations "prometheus.io/scrape") }}
      {{- $annotations = merge $annotations (dict "prometheus.io/scheme" "https") }}
      {{- end }}
      {{- with $annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "remex.fullname" . }}
      automountServiceAccountToken: false
      # Service links are environment variables like REMEX_PORT, which the node would read as settings.
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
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
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "remex.selector" . | nindent 20 }}
        {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "remex.selector" . | nindent 14 }}
      containers:
        - name: remex
          image: {{ include "remex.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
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
              value: {{ printf "%s:7480" .Values.listenHost | quote }}
            - name: REMEX_PEER_LISTEN
              value: {{ printf "%s:7481" .Values.listenHost | quote }}
            - name: REMEX_ADVERTISE
              value: {{ include "remex.scheme" . }}://$(REMEX_NAME).{{ include "remex.peers" . }}.$(POD_NAMESPACE).svc:7480
            - name: REMEX_PEER_ADVERTISE
              value: $(REMEX_NAME).{{ include "remex.peers" . }}.$(POD_NAMESPACE).svc:7481
            # The first nodes create the cluster, in any order. Later nodes join through them. Both settings
            # stay the same when the number of pods changes.
            - name: REMEX_JOIN
              value: {{ include "remex.join" . | quote }}
            - name: REMEX_EXPECT
              value: {{ include "remex.initialNodes" . | quote }}
            {{- if (.Values.tls).secretName }}
            # The node and the commands in its container use the same files.
            {{- $file := ternary "$(REMEX_NAME)" "tls" (eq (.Values.tls.perPod | toString) "true") }}
            - name: REMEX_CERT
              value: /etc/remex/tls/{{ $file }}.crt
            - name: REMEX_KEY
              value: /etc/remex/tls/{{ $file }}.key
            - name: REMEX_CACERT
              value: /etc/remex/tls/ca.crt
            {{- if not .Values.tls.perPod }}
            - name: REMEX_SHARED_CERT
              value: "true"
            # A shared certificate is rarely valid for 127.0.0.1, which commands use by default.
            - name: REMEX_ENDPOINTS
              value: $(REMEX_ADVERTISE)
            {{- end }}
            {{- end }}
            {{- if .Values.dialects }}
            - name: REMEX_DIALECT
              value: {{ include "remex.dialects" . | quote }}
            {{- end }}
            {{- range $name, $value := merge (dict) (.Values.settings | default dict) (dict "log-format" "json") }}
            - name: REMEX_{{ $name | replace "-" "_" | upper }}
              {{- /* Helm reads numbers as floating point, and would write 1000000 as 1e+06. */}}
              value: {{ ternary (printf "%.0f" $value) (toString $value) (kindIs "float64" $value) | quote }}
            {{- end }}
          {{- with (.Values.backup).credentialsSecret }}
          envFrom:
            - secretRef:
                name: {{ . | quote }}
          {{- end }}
          ports:
            - name: client
              containerPort: 7480
            - name: peer
              containerPort: 7481
            {{- range .Values.dialects }}
            - name: {{ .name }}
              containerPort: {{ .port }}
            {{- end }}
          # A node listens after it has read its data, which can take minutes. A restart would begin again.
          startupProbe:
            {{- include "remex.livenessCheck" . | nindent 12 }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          # Fails only if a restart can help. It succeeds without a leader, and while the node catches up or
          # repairs its data.
          livenessProbe:
            {{- include "remex.livenessCheck" . | nindent 12 }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Fails while the node cannot serve requests: no leader, catching up, shutting down, disk full.
          readinessProbe:
            {{- if include "remex.requiresClientCert" . }}
            exec:
              command: [/usr/local/bin/remex, health]
            {{- else }}
            {{- include "remex.httpCheck" (list . "/readyz") | nindent 12 }}
            {{- end }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            # Kubernetes removes the pod from the services first, so that clients do not connect to a node
            # that is shutting down.
            preStop:
              sleep:
                seconds: 5
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/remex
            {{- if (.Values.tls).secretName }}
            # Without subPath, so that the node sees a renewed Secret.
            - name: tls
              mountPath: /etc/remex/tls
              readOnly: true
            {{- end }}
            {{- if (.Values.backup).claimName }}
            - name: backups
              mountPath: /backups
            {{- end }}
      {{- if or (.Values.tls).secretName (.Values.backup).claimName }}
      volumes:
        {{- with (.Values.tls).secretName }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
            # Readable for the group fsGroup: 0440.
            defaultMode: 288
        {{- end }}
        {{- with (.Values.backup).claimName }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ . | quote }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- with .Values.storage.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: {{ .Values.storage.size }}
