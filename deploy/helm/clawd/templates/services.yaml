apiVersion: v1
kind: Service
metadata:
  name: {{ include "clawd.name" . }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
  {{- with .Values.service.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- range $field := list "loadBalancerClass" "loadBalancerSourceRanges" "externalTrafficPolicy" }}
  {{- with get $.Values.service $field }}{{ toYaml (dict $field .) | nindent 2 }}{{ end }}
  {{- end }}
  selector: {{- include "clawd.labels" . | nindent 4 }}
  ports:
    - {name: http, port: {{ .Values.service.port }}, targetPort: http}
    {{- range $gateway, $port := .Values.gateways }}{{ if $port }}
    - {name: {{ $gateway }}, port: {{ $port }}, targetPort: {{ $gateway }} }
    {{- end }}{{ end }}
---
# Nodes find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "clawd.name" . }}-peers
  labels: {{- include "clawd.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "clawd.labels" . | nindent 4 }}
  ports:
    - {name: rows, port: 8081, targetPort: rows}
    - {name: gossip-tcp, port: 7946, protocol: TCP, targetPort: gossip-tcp}
    - {name: gossip-udp, port: 7946, protocol: UDP, targetPort: gossip-udp}
