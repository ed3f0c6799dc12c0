# Nodes of the cluster.
replicas: 3
image:
  repository: clawd
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
# Lines of the configuration, as `clawd serve --help` lists them with '_' for '-'. The cluster is called NAMESPACE-RELEASE unless `cluster` is set here.
# A release that exists keeps its name; tools that render the chart without asking Kubernetes (helm template, Argo CD) need `cluster` for such a release.
settings: {}
# An existing secret with what nodes and their callers authenticate with. It has gossip.key (openssl rand -base64 32) and admin.key (clawd key new), and
# for what nodes know each other by, peer.secret (32 bytes or more) or, with authentication: certificates, ca.crt (clawd ca init) and POD.crt and POD.key
# of every pod (clawd ca issue RELEASE-0 and so on). A pod sees no other pod's key. admin.key is read again when the secret changes; for renewed certificates
# restart the pods: kubectl rollout restart statefulset RELEASE.
secrets:
  name: ""
  authentication: secret # or certificates
# A secret of type kubernetes.io/tls: nodes speak TLS themselves. Without it something in front of the service has to: then set elsewhere.
tls:
  secretName: ""
  elsewhere: false
# Neither callers nor nodes are authenticated: for a trial, where the network policy is all that keeps others out.
insecure: false
storage:
  size: 10Gi
  className: ""
resources:
  requests: {cpu: 250m, memory: 512Mi}
  limits: {memory: 2Gi}
service:
  port: 8080
# Further ports of the service; 0 = closed. The API keys, the certificate and the network policy of the API apply to them.
gateways:
  sidecar: 0 # proxy for calls of language models, such as 8088; settings.sidecar_model lists its providers
  redis: 0 # clients of Redis, such as 6379
  check: 0 # nginx, Caddy and other gateways that ask before they forward, such as 8090
  envoy: 0 # rate limit service for Envoy, such as 8083
networkPolicy:
  enabled: true
  # Who may call the API and the gateways; default: pods of the same namespace.
  clients:
    - podSelector: {}
serviceMonitor:
  enabled: false
  interval: 15s
  # An existing secret with an API key of role metrics (clawd key create --role metrics), which the cluster wants unless it is insecure.
  keySecret: {name: "", key: key}
  # How Prometheus knows the nodes' certificate, when they have one: the operator's tlsConfig.
  tlsConfig: {}
# Recording rules and alerts, for the Prometheus operator.
prometheusRule:
  enabled: false
  labels: {}
# Grafana's dashboards as config maps, with the label by which Grafana's sidecar finds them.
dashboards:
  enabled: false
  labels: {grafana_dashboard: "1"}
nodeSelector: {}
tolerations: []
