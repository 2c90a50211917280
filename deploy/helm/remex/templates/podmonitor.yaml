{{- if (.Values.podMonitor).enabled }}
# Lets the Prometheus Operator scrape every pod, also one that is not ready.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "remex.fullname" . }}
  labels:
    {{- merge (dict) (.Values.podMonitor.labels | default dict) (include "remex.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "remex.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: client
      path: /metrics
      scheme: {{ include "remex.scheme" . }}
      relabelings:
        # The alert rules need one job for each cluster, with "remex" in its name.
        - targetLabel: job
          replacement: remex/{{ .Release.Namespace }}/{{ include "remex.fullname" . }}
        # The address of a pod changes at each restart, and its name does not.
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
      {{- with .Values.podMonitor.tokenSecret }}
      authorization:
        credentials:
          name: {{ . | quote }}
          key: token
      {{- end }}
      {{- with (.Values.tls).secretName }}
      tlsConfig:
        # Prometheus connects to the IP address of a pod, which no certificate contains.
        serverName: {{ include "remex.host" $ }}
        ca:
          secret:
            name: {{ . | quote }}
            key: ca.crt
        {{- if or $.Values.podMonitor.clientCertSecret (include "remex.requiresClientCert" $) }}
        {{- $secret := required "with settings.require-client-cert, Prometheus needs a certificate; set podMonitor.clientCertSecret" $.Values.podMonitor.clientCertSecret }}
        cert:
          secret:
            name: {{ $secret | quote }}
            key: tls.crt
        keySecret:
          name: {{ $secret | quote }}
          key: tls.key
        {{- end }}
      {{- end }}
{{- end }}
