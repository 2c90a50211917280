{{/* The name of all objects: that of the release. The limit is 52 characters, because Kubernetes adds a
suffix and allows 63. */}}
{{- define "remex.fullname" -}}
{{- default .Release.Name .Values.fullnameOverride | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "remex.peers" -}}
{{- include "remex.fullname" . -}}-peers
{{- end -}}

{{- define "remex.selector" -}}
app.kubernetes.io/name: remex
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "remex.labels" -}}
{{ include "remex.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "remex.image" -}}
{{- if .Values.image.digest -}}
{{ .Values.image.repository }}@{{ .Values.image.digest }}
{{- else -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{/* The number of nodes that create the cluster: at most three, so that a change of `replicas` does not
restart the pods. */}}
{{- define "remex.initialNodes" -}}
{{- min 3 (int .Values.replicas) -}}
{{- end -}}

{{- define "remex.join" -}}
{{- $addresses := list -}}
{{- range $i := until (int (include "remex.initialNodes" .)) -}}
{{- $addresses = append $addresses (printf "%s-%d.%s.$(POD_NAMESPACE).svc:7481" (include "remex.fullname" $) $i (include "remex.peers" $)) -}}
{{- end -}}
{{- join "," $addresses -}}
{{- end -}}

{{- define "remex.dialects" -}}
{{- $pairs := list -}}
{{- range .Values.dialects -}}
{{- $pairs = append $pairs (printf "%s=%s:%d" .name $.Values.listenHost (int .port)) -}}
{{- end -}}
{{- join "," $pairs -}}
{{- end -}}

{{/* The host of the service for clients. Every certificate must be valid for it. */}}
{{- define "remex.host" -}}
{{- include "remex.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* After `helm upgrade --reuse-values`, the newer sections of values.yaml are missing. The parentheses in
`(.Values.tls).secretName` allow that. */}}
{{- define "remex.scheme" -}}
{{- if (.Values.tls).secretName -}} https {{- else -}} http {{- end -}}
{{- end -}}

{{/* The URLs of the service and of every node. */}}
{{- define "remex.endpoints" -}}
{{- $scheme := include "remex.scheme" . -}}
{{- $urls := list (printf "%s://%s:7480" $scheme (include "remex.host" .)) -}}
{{- range $i := until (int .Values.replicas) -}}
{{- $urls = append $urls (printf "%s://%s-%d.%s.%s.svc:7480" $scheme (include "remex.fullname" $) $i (include "remex.peers" $) $.Release.Namespace) -}}
{{- end -}}
{{- join "," $urls -}}
{{- end -}}

{{/* The next three templates are empty for "no". */}}
{{- define "remex.isOn" -}}
{{- if has (toString . | lower) (list "true" "1" "yes" "on") -}} true {{- end -}}
{{- end -}}

{{- define "remex.requiresClientCert" -}}
{{- include "remex.isOn" (get (.Values.settings | default dict) "require-client-cert") -}}
{{- end -}}

{{- define "remex.isGuarded" -}}
{{- if ne (toString (.Values.upgradeGuard).enabled) "false" -}} true {{- end -}}
{{- end -}}

{{/* Arguments: the context and a path. The kubelet does not verify the certificate, and the paths need no token. */}}
{{- define "remex.httpCheck" -}}
httpGet:
  path: {{ last . }}
  port: client
  {{- if ((first .).Values.tls).secretName }}
  scheme: HTTPS
  {{- end }}
{{- end -}}

{{/* The kubelet has no client certificate. A command in the container would need DNS and an unexpired
certificate, and their failure must not restart all nodes. */}}
{{- define "remex.livenessCheck" -}}
{{- if include "remex.requiresClientCert" . -}}
tcpSocket:
  port: client
{{- else -}}
{{- include "remex.httpCheck" (list . "/livez") -}}
{{- end -}}
{{- end -}}
