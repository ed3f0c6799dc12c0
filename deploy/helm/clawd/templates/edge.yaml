{{- /* --reuse-values keeps the values of a version of the chart that had no edge nodes. */}}
{{- if (.Values.edge).enabled }}
{{- $edge := .Values.edge }}
{{- if not (hasKey $edge "service") }}
{{- fail "--reuse-values has dropped the defaults of edge: use --reset-then-reuse-values" }}
{{- end }}
{{- if lt (int $edge.maxReplicas) (int $edge.minReplicas) }}{{ fail "edge.maxReplicas must be at least edge.minReplicas" }}{{ end }}
{{- if not (or (($edge.resources).requests).cpu (($edge.resources).limits).cpu) }}
{{- fail "edge.resources.requests.cpu is missing: the autoscaler compares the load with it" }}
{{- end }}
{{- $name := printf "%s-edge" (include "clawd.name" .) }}
{{- $labels := include "clawd.edgeLabels" . }}
{{- $certificates := and .Values.secrets.name (eq .Values.secrets.authentication "certificates") }}
{{- $gateways := omit .Values.gateways "sidecar" }}

{{- /* The values of the pod: those of the full nodes, unless edge has its own. */}}
{{- $pod := deepCopy .Values }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" "podAnnotations" "extraEnv" "extraEnvFrom" "extraVolumes" "extraVolumeMounts" "initContainers" "extraContainers" }}
{{- if not (kindIs "invalid" (index $edge $field)) }}{{ $_ := set $pod $field (index $edge $field) }}{{ end }}
{{- end }}

{{- /* The settings of the full nodes, except those that an edge node refuses. */}}
{{- $config := dict }}
{{- range $setting, $value := get (include (print .Template.BasePath "/config.yaml") . | fromYaml).data "clawd.yaml" | fromYaml }}
{{- if not (regexMatch "^(gateway$|(sidecar|backup|restore)_)" $setting) }}{{ $_ := set $config $setting $value }}{{ end }}
{{- end }}
{{- range $setting, $value := $edge.settings }}{{ $_ := set $config $setting $value }}{{ end }}
{{- $_ := set $config "role" "edge" }}
{{- if $certificates }}{{ $config = merge $config (dict "peer_cert_file" "/secrets/edge.crt" "peer_key_file" "/secrets/edge.key") }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
data:
  clawd.yaml: |
    {{- toYaml $config | nindent 4 }}
---
# The autoscaler owns the number of replicas, so an upgrade does not reset it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml (merge (fromYaml $labels) $edge.podLabels) | nindent 8 }}
      annotations:
        checksum/config: {{ toYaml $config | sha256sum }}
        {{- with $pod.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "clawd.pod" (dict "Values" $pod) | nindent 6 }}
      {{- with $edge.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with $edge.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints: {{- include "clawd.spread" (dict "constraints" $edge.topologySpreadConstraints "labels" $labels) | nindent 8 }}
      {{- with $pod.initContainers }}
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
            - {name: CLAWD_ADVERTISE_HTTP, value: "[$(POD_IP)]:8080"}
            {{- include "clawd.clientEnv" (dict "Values" .Values "address" "127.0.0.1:8080") | nindent 12 }}
            {{- if .Values.secrets.name }}
            - {name: CLAWD_API_KEY_FILE, value: /secrets/admin.key}
            {{- end }}
            {{- with $pod.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with $pod.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            {{- range $gateway, $port := $gateways }}{{ if $port }}
            - {name: {{ $gateway }}, containerPort: {{ $port }} }
            {{- end }}{{ end }}
          {{- include "clawd.probes" . | nindent 10 }}
          {{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
          # Proxies need a moment to learn that the pod ends, and the autoscaler ends pods often.
          lifecycle: {preStop: {sleep: {seconds: {{ min 5 (div .Values.terminationGracePeriodSeconds 4) | max 1 }} }}}
          {{- end }}
          resources: {{- toYaml $edge.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            {{- if .Values.secrets.name }}
            - {name: secrets, mountPath: /secrets, readOnly: true}
            {{- end }}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- with $pod.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with $pod.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        - name: config
          configMap: {name: {{ quote $name }} }
        {{- if .Values.secrets.name }}
        - name: secrets
          secret:
            secretName: {{ .Values.secrets.name | quote }}
            defaultMode: 0440
            items:
              {{- range $file := concat (list "gossip.key" "admin.key") (ternary (list "ca.crt" "edge.crt" "edge.key") (list "peer.secret") $certificates) }}
              - {key: {{ $file }}, path: {{ $file }} }
              {{- end }}
        {{- end }}
        {{- if .Values.tls.secretName }}
        - name: tls
          secret: {secretName: {{ .Values.tls.secretName | quote }}, defaultMode: 0440}
        {{- end }}
        {{- with $pod.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }} }
  minReplicas: {{ $edge.minReplicas }}
  maxReplicas: {{ $edge.maxReplicas }}
  metrics:
    # A metric of the whole pod would fail if another container requests no CPU.
    - type: ContainerResource
      containerResource: {name: cpu, container: clawd, target: {type: Utilization, averageUtilization: {{ $edge.targetCPU }} }}
---
# The service has the labels of the full nodes, by which the ServiceMonitor finds it.
apiVersion: v1
kind: Service
{{ include "clawd.service" (dict "root" . "name" $name "service" $edge.service "selector" $labels "gateways" $gateways) }}
{{- if .Values.podDisruptionBudget.enabled }}
---
# The cluster needs no edge node, but the callers of this service do.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 25%
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $labels | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $labels | nindent 6 }}
  policyTypes: [Ingress]
  ingress: {{- include "clawd.callers" (dict "Values" .Values "gateways" $gateways) | nindent 4 }}
{{- end }}
{{- end }}
