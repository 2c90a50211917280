# helm test checks that the service responds and that every node is ready.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "remex.fullname" . }}-test
  labels:
    app.kubernetes.io/name: remex-test
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: health
      image: {{ include "remex.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - health
        - --wait
        - --timeout=60s
        - --endpoint={{ include "remex.endpoints" . }}
        {{- if (.Values.tls).secretName }}
        - --cacert=/etc/remex/tls/ca.crt
        {{- if include "remex.requiresClientCert" . }}
        - --cert=/etc/remex/tls/tls.crt
        - --key=/etc/remex/tls/tls.key
        {{- end }}
      volumeMounts:
        - name: tls
          mountPath: /etc/remex/tls
          readOnly: true
        {{- end }}
      resources:
        requests:
          cpu: 10m
          memory: 32Mi
        limits:
          memory: 128Mi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
  {{- with (.Values.tls).secretName }}
  volumes:
    - name: tls
      secret:
        secretName: {{ . | quote }}
        # Readable for the group fsGroup: 0440.
        defaultMode: 288
        items:
          - {key: ca.crt, path: ca.crt}
          {{- if include "remex.requiresClientCert" $ }}
          {{- $file := ternary (printf "%s-0" (include "remex.fullname" $)) "tls" (eq ($.Values.tls.perPod | toString) "true") }}
          - {key: {{ $file }}.crt, path: tls.crt}
          - {key: {{ $file }}.key, path: tls.key}
          {{- end }}
  {{- end }}
