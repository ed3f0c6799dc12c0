# An agent with a sidecar in its pod, next to the release "clawd" of helm-values.yaml (Kubernetes 1.29 or later):
#   clawd key create --role consumer --agents support-bot
#   kubectl create secret generic support-bot-clawd --from-literal=key=ock_… --from-file=ca.crt
# The containers of a pod share its network, so the key protects the API: only the sidecar has it, and the agent has no token with which it could read
# the secret. The network policy of the chart closes the peer port.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: support-bot
spec:
  selector:
    matchLabels: {app: support-bot}
  template:
    metadata:
      labels: {app: support-bot, clawd-api: "true"}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: clawd
          image: clawd:0.11.0
          restartPolicy: Always # starts before the agent and stops after it
          args:
            - sidecar
            - --addr=https://clawd:8080
            - --ca-file=/trust/ca.crt
            - --listen=127.0.0.1:8088
            - --admin-addr=:8089
            - --model=openai=https://api.openai.com
            - --model=anthropic=https://api.anthropic.com
            - --agent=support-bot
            - --fixed-agent
            - --drain-timeout=20s
          env:
            - {name: CLAWD_API_KEY, valueFrom: {secretKeyRef: {name: support-bot-clawd, key: key}}}
          ports: [{name: clawd-metrics, containerPort: 8089}]
          startupProbe: {httpGet: {path: /livez, port: 8089}, periodSeconds: 1, failureThreshold: 30}
          livenessProbe: {httpGet: {path: /livez, port: 8089}}
          resources:
            requests: {cpu: 20m, memory: 64Mi}
            limits: {memory: 512Mi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: trust, mountPath: /trust, readOnly: true}]
      containers:
        - name: agent
          image: example/agent
          env:
            - {name: OPENAI_BASE_URL, value: "http://127.0.0.1:8088/openai/v1"}
            - {name: ANTHROPIC_BASE_URL, value: "http://127.0.0.1:8088/anthropic"}
          securityContext: {runAsUser: 1000, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumes:
        - name: trust
          secret: {secretName: support-bot-clawd, items: [{key: ca.crt, path: ca.crt}]}
