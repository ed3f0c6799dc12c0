{{- /* The parts that full nodes and edge nodes have in common. */}}

{{- define "clawd.probes" -}}
startupProbe: {{ include "clawd.probe" (dict "root" . "chosen" (.Values.probes).startup "path" "/livez" "period" 2 "failures" 150) }}
livenessProbe: {{ include "clawd.probe" (dict "root" . "chosen" (.Values.probes).liveness "path" "/livez" "period" 10 "failures" 3) }}
readinessProbe: {{ include "clawd.probe" (dict "root" . "chosen" (.Values.probes).readiness "path" "/readyz" "period" 2 "failures" 2) }}
{{- end }}

{{- /* One probe. Its defaults are here, because --reuse-values drops those of values.yaml. The timeout includes the TLS handshake. */}}
{{- define "clawd.probe" -}}
{{- $request := dict "path" .path "port" "http" }}
{{- if .root.Values.tls.secretName }}{{ $_ := set $request "scheme" "HTTPS" }}{{ end }}
{{- $defaults := dict "httpGet" $request "timeoutSeconds" 5 "periodSeconds" .period "failureThreshold" .failures }}
{{- toJson (mergeOverwrite $defaults (.chosen | default dict)) }}
{{- end }}

{{- /* The given constraints, or else a spread of the pods with these labels over zones and hosts. */}}
{{- define "clawd.spread" -}}
{{- $constraints := .constraints }}
{{- if not (kindIs "slice" $constraints) }}
{{- $constraints = list }}
{{- range $key := list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
{{- $constraints = append $constraints (dict "maxSkew" 1 "topologyKey" $key "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" (dict "matchLabels" (fromYaml $.labels))) }}
{{- end }}
{{- end }}
{{- toYaml $constraints }}
{{- end }}

{{- /* The metadata and the specification of a service for the API and these gateways, or only for a company's gateway. */}}
{{- define "clawd.service" -}}
metadata:
  name: {{ .name }}
  labels: {{- include "clawd.labels" .root | nindent 4 }}
  {{- with .service.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .service.type }}
  {{- range $field := list "loadBalancerClass" "loadBalancerSourceRanges" "externalTrafficPolicy" }}
  {{- with get $.service $field }}{{ toYaml (dict $field .) | nindent 2 }}{{ end }}
  {{- end }}
  selector: {{- .selector | nindent 4 }}
  ports:
    {{- if .gatewayPort }}
    - {name: gateway, port: {{ .service.port }}, targetPort: {{ .gatewayPort }} }
    {{- else }}
    - {name: http, port: {{ .service.port | default .root.Values.service.port }}, targetPort: http}
    {{- end }}
    {{- range $gateway, $port := .gateways }}{{ if $port }}
    - {name: {{ $gateway }}, port: {{ $port }}, targetPort: {{ $gateway }} }
    {{- end }}{{ end }}
{{- end }}

{{- /* The rules of a network policy that admit clients and Prometheus to the API and these gateways. */}}
{{- define "clawd.callers" -}}
{{- $gateways := list }}
{{- range $port := values .gateways | toStrings | sortAlpha }}{{ if atoi $port }}{{ $gateways = append $gateways (dict "port" (atoi $port) "protocol" "TCP") }}{{ end }}{{ end }}
{{- $api := list (dict "port" 8080 "protocol" "TCP") }}
{{- $separate := kindIs "slice" .Values.networkPolicy.gatewayClients -}}
- {{ toJson (dict "from" .Values.networkPolicy.clients "ports" (concat $api (ternary list $gateways $separate))) }}
{{- /* A rule without peers or ports admits everybody. */}}
{{- if and .Values.networkPolicy.gatewayClients $gateways }}
- {{ toJson (dict "from" .Values.networkPolicy.gatewayClients "ports" $gateways) }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled .Values.networkPolicy.monitoring }}
- {{ toJson (dict "from" .Values.networkPolicy.monitoring "ports" $api) }}
{{- end }}
{{- end }}
