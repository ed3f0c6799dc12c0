{{- with include "clawd.limits" . }}
{{- $name := include "clawd.name" $ }}
{{- $key := $.Values.apply.keySecret }}
{{- if and (not $key.name) $.Values.secrets.name }}{{ $key = dict "name" $.Values.secrets.name "key" "admin.key" }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-limits
  labels: {{- include "clawd.labels" $ | nindent 4 }}
data:
  limits.json: {{ . | quote }}
---
# The job stores policies, pools and prices. They are not part of the pods, so a change restarts no node.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-apply
  labels: {{- include "clawd.applyLabels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: {{- toYaml (merge (include "clawd.applyLabels" $ | fromYaml) $.Values.podLabels) | nindent 8 }}
      {{- with $.Values.apply.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      {{- include "clawd.pod" $ | nindent 6 }}
      containers:
        - name: apply
          image: {{ include "clawd.image" $ }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args: [apply, -f, /limits/limits.json, --wait, 4m{{ if $.Values.apply.prune }}, --prune{{ end }}{{ if $key.name }}, --api-key-file, /key/key{{ end }}]
          env:
            {{- include "clawd.clientEnv" (dict "Values" $.Values "address" (printf "%s:%d" $name (int $.Values.service.port))) | nindent 12 }}
            {{- with $.Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          resources: {{- toYaml $.Values.apply.resources | nindent 12 }}
          securityContext: {{- toYaml $.Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: limits, mountPath: /limits, readOnly: true}
            {{- if $key.name }}
            - {name: key, mountPath: /key, readOnly: true}
            {{- end }}
            {{- if $.Values.tls.secretName }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- with $.Values.apply.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: limits
          configMap: {name: {{ $name }}-limits}
        {{- if $key.name }}
        - name: key
          secret: {secretName: {{ $key.name | quote }}, defaultMode: 0440, items: [{key: {{ $key.key | quote }}, path: key}]}
        {{- end }}
        {{- if $.Values.tls.secretName }}
        - name: tls
          secret: {secretName: {{ $.Values.tls.secretName | quote }}, defaultMode: 0440, items: [{key: tls.crt, path: tls.crt}]}
        {{- end }}
        {{- with $.Values.apply.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
