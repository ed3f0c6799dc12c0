{{- if not (hasKey .Values "podDisruptionBudget") }}
{{- fail "--reuse-values has dropped the defaults of this version of the chart: use --reset-then-reuse-values" }}
{{- end }}
{{- $certificates := and .Values.secrets.name (eq .Values.secrets.authentication "certificates") }}
{{- $gateway := and (.Values.gateway).url .Values.gateway | default dict }}
{{- $name := include "clawd.name" . }}
{{- /* Kubernetes would refuse the StatefulSet after Helm has changed the other objects, and would not name a remedy. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $size := (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- if ne (include "clawd.mebibytes" $size) (include "clawd.mebibytes" $.Values.storage.size) }}
{{- fail (printf "storage.size: the StatefulSet has %s and cannot change it: first extend the volumes, as 'Larger volumes' in docs/operate/kubernetes.md describes" $size) }}
{{- end }}
{{- end }}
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
      labels: {{- toYaml (merge (include "clawd.labels" . | fromYaml) .Values.podLabels) | nindent 8 }}
      annotations:
        checksum/config: {{ include (print $.Template.BasePath "/config.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "clawd.pod" . | nindent 6 }}
      {{- with .Values.serviceAccount }}{{ if or .create .name }}
      serviceAccountName: {{ .name | default $name | quote }}
      {{- end }}{{ end }}
      terminationGracePeriodSeconds: {{ add .Values.terminationGracePeriodSeconds ($gateway.drainSeconds | default 0) }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints: {{- include "clawd.spread" (dict "constraints" .Values.topologySpreadConstraints "labels" (include "clawd.labels" .)) | nindent 8 }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: clawd
          image: {{ include "clawd.image" . }}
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
            {{- include "clawd.clientEnv" (dict "Values" .Values "address" "127.0.0.1:8080") | nindent 12 }}
            {{- if .Values.secrets.name }}
            - {name: CLAWD_API_KEY_FILE, value: /secrets/admin.key}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: rows, containerPort: 8081}
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            {{- range $gateway, $port := .Values.gateways }}{{ if $port }}
            - {name: {{ $gateway }}, containerPort: {{ $port }} }
            {{- end }}{{ end }}
          {{- include "clawd.probes" . | nindent 10 }}
          {{- if and $gateway (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
          # Kubernetes removes the pod from the service meanwhile.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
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
            {{- if $gateway }}
            - {name: providers, mountPath: /providers, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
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
        {{- if $gateway }}
        - name: providers
          secret: {secretName: {{ $gateway.secretName | quote }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage.size | quote }} }}
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "clawd.name" . }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "clawd.labels" . | nindent 6 }}
{{- end }}
{{- if .Values.serviceAccount.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Values.serviceAccount.name | default $name | quote }}
  labels: {{- include "clawd.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
