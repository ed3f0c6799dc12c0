# Values that most clusters need, as a parent chart sets them.
enabled: true
insecure: true
imagePullSecrets: [{name: registry}]
podLabels: {team: agents}
podAnnotations: {sidecar.istio.io/inject: "false"}
priorityClassName: important
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {team: agents}}}
topologySpreadConstraints:
  - {maxSkew: 2, topologyKey: rack, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {team: agents}}}
nodeSelector: {pool: system}
tolerations: [{key: system, operator: Exists}]
serviceAccount: {create: true, annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/clawd"}}
service:
  type: LoadBalancer
  labels: {team: agents}
  annotations: {service.beta.kubernetes.io/aws-load-balancer-scheme: internal}
  loadBalancerSourceRanges: [10.0.0.0/8]
podDisruptionBudget: {maxUnavailable: 34%}
podSecurityContext: {runAsUser: 1000}
extraEnv: [{name: AWS_REGION, value: eu-central-1}]
extraEnvFrom: [{secretRef: {name: store}}]
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /scratch}]
initContainers: [{name: before, image: example/before}]
extraContainers: [{name: beside, image: example/beside}]
edge:
  enabled: true
  nodeSelector: {pool: spot}
  extraContainers: []
gateway: {url: "https://llm.example.com", contact: it@example.com}
