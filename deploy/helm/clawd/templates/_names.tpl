{{- /*
A dependency is named RELEASE-CHART, so that it does not take the name of its parent. A StatefulSet that is renamed loses its volumes, so an existing
release keeps its name. Tools that cannot ask Kubernetes for it are safe, too, because the first version of the chart refused the value "enabled".
*/}}
{{- define "clawd.isNamedDependency" -}}
{{- if and (contains "/charts/" .Template.BasePath) (hasKey .Values "enabled") }}
{{- $earlier := lookup "v1" "ConfigMap" .Release.Namespace (.Release.Name | trunc 40 | trimSuffix "-") }}
{{- if not (dig "data" "clawd.yaml" "" $earlier) }}yes{{ end }}
{{- end }}
{{- end }}

{{- define "clawd.name" -}}
{{- $name := .Release.Name }}
{{- if include "clawd.isNamedDependency" . }}{{ $name = printf "%s-%s" (.Release.Name | trunc 30 | trimSuffix "-") (.Chart.Name | kebabcase) }}{{ end }}
{{- .Values.fullnameOverride | default $name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- /* The selector of the nodes. Two aliases of the chart in one release differ in the name. */}}
{{- define "clawd.labels" -}}
app.kubernetes.io/name: {{ if include "clawd.isNamedDependency" . }}{{ .Chart.Name }}{{ else }}clawd{{ end }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "clawd.applyLabels" -}}
app.kubernetes.io/name: {{ include "clawd.name" . }}-apply
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- /* No selector of the full nodes matches these: nodes must not join an edge node, and it must not count in their disruption budget. */}}
{{- define "clawd.edgeLabels" -}}
app.kubernetes.io/name: {{ include "clawd.name" . }}-edge
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "clawd.gatewayPort" -}}
{{ .Values.gateways.sidecar | default 8088 }}
{{- end }}

{{- define "clawd.image" -}}
{{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{- end }}

{{- /* The input of clawd apply, or nothing. A kind that is left out is not managed, and so it is never pruned. */}}
{{- define "clawd.limits" -}}
{{- $limits := dict }}
{{- range $kind := list "policies" "pools" "prices" }}
{{- if kindIs "slice" (get $.Values $kind) }}{{ $_ := set $limits $kind (get $.Values $kind) }}{{ end }}
{{- end }}
{{- if $limits }}{{ toJson $limits }}{{ end }}
{{- end }}

{{- /* What the pods of the nodes and of the job have in common. */}}
{{- define "clawd.pod" -}}
automountServiceAccountToken: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ toYaml (dict $field .) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The variables with which commands in a container call a node. The certificate of the nodes is accepted at any address. */}}
{{- define "clawd.clientEnv" -}}
- {name: CLAWD_ADDR, value: "http{{ if .Values.tls.secretName }}s{{ end }}://{{ .address }}"}
{{- if .Values.tls.secretName }}
- {name: CLAWD_CA_FILE, value: /tls/tls.crt}
{{- end }}
{{- end }}

{{- define "clawd.mebibytes" -}}
{{ mul (regexFind "^[0-9]+" . | atoi) (get (dict "Mi" 1 "Gi" 1024 "Ti" 1048576) (regexFind "[A-Za-z]+$" .)) }}
{{- end }}
