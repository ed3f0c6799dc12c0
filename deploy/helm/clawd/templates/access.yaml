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
    - from: {{- toYaml .Values.networkPolicy.clients | nindent 8 }}
      ports:
        - {port: 8080, protocol: TCP}
        {{- range $gateway, $port := .Values.gateways }}{{ if $port }}
        - {port: {{ $port }}, protocol: TCP}
        {{- end }}{{ end }}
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
spec:
  selector:
    matchLabels: {{- include "clawd.labels" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval | quote }}
      {{- if .Values.tls.secretName }}
      scheme: https
      tlsConfig: {{- toYaml .Values.serviceMonitor.tlsConfig | nindent 8 }}
      {{- end }}
      {{- with .Values.serviceMonitor.keySecret }}{{ if .name }}
      authorization: {credentials: {name: {{ .name | quote }}, key: {{ .key | quote }} }}
      {{- end }}{{ end }}
{{- end }}
