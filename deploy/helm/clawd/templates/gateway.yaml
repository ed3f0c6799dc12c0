{{- /* The address for people. The API stays behind the service RELEASE. */}}
{{- if (.Values.gateway).url }}
{{- $name := printf "%s-gateway" (include "clawd.name" .) }}
{{- $port := include "clawd.gatewayPort" . | int }}
{{- /* The Classic Load Balancer of EKS would cut a call after 60 silent seconds, while a model may think for minutes. Others ignore this. */}}
{{- $patience := dict "service.beta.kubernetes.io/aws-load-balancer-connection-idle-timeout" "900" }}
{{- $service := deepCopy .Values.gateway.service }}
{{- if eq $service.type "LoadBalancer" }}{{ $_ := set $service "annotations" (merge (dict) ($service.annotations | default dict) $patience) }}{{ end }}
apiVersion: v1
kind: Service
{{ include "clawd.service" (dict "root" . "name" $name "service" $service "selector" (include "clawd.labels" .) "gatewayPort" $port) }}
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
