{{- $name := include "clawd.name" . }}
{{- /* The name does not depend on replicas: a change of replicas must not restart the pods that stay. */}}
{{- $join := list (printf "dns:%s-peers:7946" $name) }}
{{- /* Two releases of one name in two namespaces are two clusters. A release that is upgraded keeps its name, which its data carries. */}}
{{- $cluster := printf "%s-%s" .Release.Namespace $name }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $cluster = (get .data "clawd.yaml" | fromYaml).cluster | default $cluster }}
{{- end }}
{{- $config := dict "data_dir" "/data" "http_addr" "0.0.0.0:8080" "peer_addr" "0.0.0.0:8081" "gossip_addr" "0.0.0.0:7946" "insecure" .Values.insecure "cluster" $cluster "log_format" "json" "drain_timeout" "20s" "join" $join }}
{{- /* A node without API keys would take SERVICE.NAMESPACE for a public host name, and refuse it. */}}
{{- if .Values.insecure }}
{{- $_ := set $config "allowed_hosts" (list (printf "%s.%s" $name .Release.Namespace) (printf "%s-edge.%s" $name .Release.Namespace)) }}
{{- end }}
{{- $taken := list 8080 8081 7946 (int .Values.service.port) }}
{{- range $gateway, $port := .Values.gateways }}{{ if $port }}
{{- if has (int $port) $taken }}{{ fail (printf "gateways.%s: another listener has port %d; choose a free one" $gateway (int $port)) }}{{ end }}
{{- $taken = append $taken (int $port) }}
{{- $_ := set $config (printf "%s_addr" $gateway) (printf "0.0.0.0:%d" (int $port)) }}
{{- end }}{{ end }}
{{- with .Values.gateway }}{{ if .url }}
{{- $credentials := list }}
{{- $known := splitList " " "anthropic baseten bedrock cerebras cohere dashscope deepinfra deepseek fireworks_ai gemini groq minimax mistral moonshot nebius novita ollama openai openrouter perplexity sambanova together vercel_ai_gateway voyage xai zai" }}
{{- $overridden := or (hasKey $config "sidecar_model") $.Values.extraEnv $.Values.extraEnvFrom }}
{{- range .providers }}
{{- $provider := first (splitList "=" .) }}
{{- if not (or (contains "=" .) (has . $known) $overridden) }}{{ fail (printf "gateway.providers: clawd knows no URL for %s; write %s=URL" . .) }}{{ end }}
{{- $credentials = append $credentials (printf "%s=file:/providers/%s" $provider $provider) }}
{{- end }}
{{- $config = merge $config (dict "gateway" true "advertise_sidecar" .url "sidecar_contact" .contact "sidecar_model" .providers "sidecar_credential" $credentials) }}
{{- $_ := set $config "sidecar_addr" (printf "0.0.0.0:%s" (include "clawd.gatewayPort" $)) }}
{{- $_ := set $config "sidecar_drain_timeout" (printf "%ds" (int .drainSeconds)) }}
{{- end }}{{ end }}
{{- with .Values.backup }}{{ if .to }}
{{- $config = merge $config (dict "backup_to" .to "backup_interval" .interval "backup_retention" .retention) }}
{{- end }}{{ end }}
{{- with .Values.restore }}{{ if .from }}
{{- $config = merge $config (dict "restore_from" .from "restore_max_age" .maxAge) }}
{{- end }}{{ end }}
{{- if .Values.secrets.name }}
{{- $_ := set $config "gossip_key_file" "/secrets/gossip.key" }}
{{- $_ := set $config "admin_key_file" "/secrets/admin.key" }}
{{- if eq .Values.secrets.authentication "secret" }}{{ $_ := set $config "peer_secret_file" "/secrets/peer.secret" }}{{ end }}
{{- if eq .Values.secrets.authentication "certificates" }}{{ $_ := set $config "peer_ca_file" "/secrets/ca.crt" }}{{ end }}
{{- else if not .Values.insecure }}
{{- fail "secrets.name: give a secret with what nodes and callers authenticate with (see values.yaml), or say insecure=true for a trial" }}
{{- end }}
{{- if .Values.tls.secretName }}
{{- $_ := set $config "tls_cert_file" "/tls/tls.crt" }}
{{- $_ := set $config "tls_key_file" "/tls/tls.key" }}
{{- else if .Values.tls.elsewhere }}{{ $_ := set $config "tls" "off" }}
{{- else if not .Values.insecure }}
{{- fail "tls.secretName: keys must not travel in clear; give a certificate, or set tls.elsewhere when something in front of the service speaks TLS" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
data:
  clawd.yaml: |
    {{- toYaml (merge (deepCopy .Values.settings) $config) | nindent 4 }}
