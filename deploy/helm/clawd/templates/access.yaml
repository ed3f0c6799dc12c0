{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "clawd.name" . }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "clawd.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "clawd.labels" . | nindent 14 }}
      ports:
        - {port: 8081, protocol: TCP}
        - {port: 7946, protocol: TCP}
        - {port: 7946, protocol: UDP}
    {{- if (.Values.edge).enabled }}
    - from:
        - podSelector:
            matchLabels: {{- include "clawd.edgeLabels" . | nindent 14 }}
      ports:
        - {port: 8081, protocol: TCP}
        - {port: 7946, protocol: TCP}
    {{- end }}
    {{- include "clawd.callers" (dict "Values" .Values "gateways" .Values.gateways) | nindent 4 }}
    {{- if include "clawd.limits" . }}
    - {{ toJson (dict "from" (list (dict "podSelector" (dict "matchLabels" (include "clawd.applyLabels" . | fromYaml)))) "ports" (list (dict "port" 8080 "protocol" "TCP"))) }}
    {{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "clawd.name" . }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
  {{- with .Values.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
{{ .Files.Get "files/clawd.rules.yml" | indent 2 }}
{{- end }}
{{- if .Values.dashboards.enabled }}
{{- range $path, $content := .Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "clawd.name" $ }}-{{ trimSuffix ".json" (base $path) }}
  labels: {{- include "clawd.labels" $ | nindent 4 }}
  {{- with $.Values.dashboards.labels }}{{ toYaml . | nindent 4 }}{{ end }}
data:
  {{ base $path }}: |-
{{ $content | toString | indent 4 }}
{{- end }}
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "clawd.name" . }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
  {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "clawd.labels" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval | quote }}
      {{- if not (hasPrefix "clawd" (include "clawd.name" .)) }}
      # The alerts select jobs whose names begin with clawd.
      relabelings: [{action: replace, targetLabel: job, replacement: clawd-{{ include "clawd.name" . }} }]
      {{- else if (.Values.edge).enabled }}
      # The job is the name of the service by default, but the rules take each job for a cluster.
      relabelings: [{action: replace, targetLabel: job, replacement: {{ include "clawd.name" . }} }]
      {{- end }}
      {{- if .Values.tls.secretName }}
      scheme: https
      tlsConfig: {{- toYaml .Values.serviceMonitor.tlsConfig | nindent 8 }}
      {{- end }}
      {{- with .Values.serviceMonitor.keySecret }}{{ if .name }}
      authorization: {credentials: {name: {{ .name | quote }}, key: {{ .key | quote }} }}
      {{- end }}{{ end }}
{{- end }}
