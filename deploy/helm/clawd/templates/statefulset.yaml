{{- $certificates := and .Values.secrets.name (eq .Values.secrets.authentication "certificates") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "clawd.name" . }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "clawd.name" . }}-peers
  podManagementPolicy: Parallel # equals: none waits for another
  selector:
    matchLabels: {{- include "clawd.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "clawd.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include (print $.Template.BasePath "/config.yaml") . | sha256sum }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "clawd.labels" . | nindent 14 }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "clawd.labels" . | nindent 14 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: clawd
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, --config, /config/clawd.yaml]
          env:
            - {name: CLAWD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # Brackets, which IPv6 needs and IPv4 allows.
            - {name: CLAWD_ADVERTISE_HTTP, value: "[$(POD_IP)]:8080"}
            - {name: CLAWD_ADVERTISE_PEER, value: "[$(POD_IP)]:8081"}
            - {name: CLAWD_ADVERTISE_GOSSIP, value: "[$(POD_IP)]:7946"}
            {{- if $certificates }}
            - {name: CLAWD_PEER_CERT_FILE, value: /peer/peer.crt}
            - {name: CLAWD_PEER_KEY_FILE, value: /peer/peer.key}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: rows, containerPort: 8081}
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            {{- range $gateway, $port := .Values.gateways }}{{ if $port }}
            - {name: {{ $gateway }}, containerPort: {{ $port }} }
            {{- end }}{{ end }}
          startupProbe: {httpGet: {path: /livez, port: http{{ if .Values.tls.secretName }}, scheme: HTTPS{{ end }}}, periodSeconds: 2, failureThreshold: 150}
          livenessProbe: {httpGet: {path: /livez, port: http{{ if .Values.tls.secretName }}, scheme: HTTPS{{ end }}}, periodSeconds: 10, failureThreshold: 3}
          readinessProbe: {httpGet: {path: /readyz, port: http{{ if .Values.tls.secretName }}, scheme: HTTPS{{ end }}}, periodSeconds: 2, failureThreshold: 2}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /config, readOnly: true}
            {{- if .Values.secrets.name }}
            - {name: secrets, mountPath: /secrets, readOnly: true}
            {{- end }}
            {{- if $certificates }}
            # Only the pod's own certificate and key: a compromised node cannot read those of the others.
            - {name: peer, mountPath: /peer/peer.crt, subPathExpr: $(CLAWD_NAME).crt, readOnly: true}
            - {name: peer, mountPath: /peer/peer.key, subPathExpr: $(CLAWD_NAME).key, readOnly: true}
            {{- end }}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ include "clawd.name" . | quote }} }
        {{- if .Values.secrets.name }}
        - name: secrets
          secret:
            secretName: {{ .Values.secrets.name | quote }}
            defaultMode: 0440
            items:
              - {key: gossip.key, path: gossip.key}
              - {key: admin.key, path: admin.key}
              {{- if $certificates }}
              - {key: ca.crt, path: ca.crt}
              {{- else }}
              - {key: peer.secret, path: peer.secret}
              {{- end }}
        {{- end }}
        {{- if $certificates }}
        - name: peer
          secret: {secretName: {{ .Values.secrets.name | quote }}, defaultMode: 0440}
        {{- end }}
        {{- if .Values.tls.secretName }}
        - name: tls
          secret: {secretName: {{ .Values.tls.secretName | quote }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage.size | quote }} }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "clawd.name" . }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "clawd.labels" . | nindent 6 }}
