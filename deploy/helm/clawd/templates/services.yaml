apiVersion: v1
kind: Service
{{ include "clawd.service" (dict "root" . "name" (include "clawd.name" .) "service" .Values.service "selector" (include "clawd.labels" .) "gateways" .Values.gateways) }}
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
