{{/* Refuses values with which the pods cannot start, and upgrades that could stop the running cluster. */}}
{{- define "remex.check" -}}
{{- $settings := .Values.settings | default dict -}}
{{- $hasTls := (.Values.tls).secretName -}}
{{- if and (not $hasTls) (or (.Values.tls).perPod (include "remex.requiresClientCert" .)) -}}
{{- fail "tls.perPod and settings.require-client-cert need certificates; set tls.secretName" -}}
{{- end -}}
{{- range $name := list "tls" "cert" "key" "cacert" "shared-cert" -}}
{{- if and $hasTls (hasKey $settings $name) -}}
{{- fail (printf "settings.%s conflicts with tls.secretName; remove that setting" $name) -}}
{{- end -}}
{{- end -}}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "remex.fullname" .) -}}
{{- $ready := int (dig "status" "readyReplicas" 0 .) -}}
{{- $replicas := int .spec.replicas -}}
{{- $hadTls := contains "REMEX_CERT" (toJson .spec.template.spec.containers) -}}
{{- $isTransition := include "remex.isOn" (get $settings "security-transition") -}}
{{- if and $hasTls (not $hadTls) (not $isTransition) (gt $ready 1) -}}
{{- fail "the running nodes have no TLS, so a node that requires it could not reach them; upgrade with --set settings.security-transition=true, change the clients to https://, and then upgrade with --set settings.security-transition=false" -}}
{{- end -}}
{{- /* Helm updates the StatefulSet before it creates the policy. */ -}}
{{- $wasGuarded := dig "metadata" "annotations" "remex/upgrade-guard" "" . -}}
{{- if and (include "remex.isGuarded" $) (not $wasGuarded) (gt $ready 0) (lt $ready $replicas) -}}
{{- fail (printf "only %d of %d pods are ready, and the upgrade guard is not active yet; repeat the command when all pods are ready, or accept an outage with --set upgradeGuard.enabled=false" $ready $replicas) -}}
{{- end -}}
{{- end -}}
{{- end -}}
