# The nodes do not use the API of Kubernetes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "remex.fullname" . }}
  labels:
    {{- include "remex.labels" . | nindent 4 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
