{{- /* The address for people. The API stays behind the service RELEASE. */}}
{{- if (.Values.gateway).url }}
{{- $name := printf "%s-gateway" (include "clawd.name" .) }}
{{- $port := include "clawd.gatewayPort" . | int }}
apiVersion: v1
kind: Service
{{ include "clawd.service" (dict "root" . "name" $name "service" .Values.gateway.service "selector" (include "clawd.labels" .) "gatewayPort" $port) }}
{{- $clients := .Values.networkPolicy.gatewayClients }}
{{- $nobody := and (kindIs "slice" $clients) (empty $clients) }}
{{- if and .Values.networkPolicy.enabled (not $nobody) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "clawd.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - {{ toJson (dict "from" ($clients | default list) "ports" (list (dict "port" $port "protocol" "TCP"))) }}
{{- end }}
{{- end }}
