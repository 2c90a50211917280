{{- if .Values.networkPolicy.enabled }}
# Only nodes can connect to the peer port. A network without support for policies ignores this object.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "remex.fullname" . }}
  labels:
    {{- include "remex.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "remex.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: client
        {{- range .Values.dialects }}
        - port: {{ .name }}
        {{- end }}
    - from:
        - podSelector:
            matchLabels:
              {{- include "remex.selector" . | nindent 14 }}
      ports:
        - port: peer
{{- end }}
