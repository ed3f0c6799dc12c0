# docs/operate/kubernetes.md has the procedures. As a dependency, set `enabled: true`: the objects are then named RELEASE-clawd instead of RELEASE.
fullnameOverride: ""
# Full nodes, each with a volume. For more throughput, keep three and enable edge.
replicas: 3
image:
  repository: clawd
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []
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
# Lists with the fields of the API, which a job stores after each install, upgrade and rollback. A list that is null is not managed.
policies: null
pools: null
prices: null
apply:
  prune: false # delete what is stored and missing from its list
  # A secret with a key of the role operator. Default: admin.key of secrets.name, which must then be a key and not its hash.
  keySecret: {name: "", key: key}
  podAnnotations: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  # For a client certificate, which extraEnv names in CLAWD_CLIENT_CERT_FILE and CLAWD_CLIENT_KEY_FILE.
  extraVolumes: []
  extraVolumeMounts: []
# Scheduled backups, to s3://BUCKET/PREFIX or to a directory of extraVolumeMounts that all pods share. S3 takes its credentials from serviceAccount,
# extraEnv or extraEnvFrom, and its region from AWS_REGION.
backup:
  to: ""
  interval: 1h
  retention: 168h
# A new cluster starts from this backup, unless it is older than maxAge. Pods that have data ignore it.
restore:
  from: ""
  maxAge: 24h
storage:
  size: 10Gi
  className: ""
# A node derives its memory bounds from the limit, which must be at least 256Mi.
resources:
  requests: {cpu: 250m, memory: 512Mi}
  limits: {memory: 2Gi}
# The probes of full nodes and edge nodes. Each takes timeoutSeconds, periodSeconds and failureThreshold.
probes:
  startup: {} # default: {timeoutSeconds: 5, periodSeconds: 2, failureThreshold: 150}
  liveness: {} # default: {timeoutSeconds: 5, periodSeconds: 10, failureThreshold: 3}
  readiness: {} # default: {timeoutSeconds: 5, periodSeconds: 2, failureThreshold: 2}
service:
  type: ClusterIP
  port: 8080
  labels: {}
  annotations: {}
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  externalTrafficPolicy: ""
# A company's gateway, behind the service RELEASE-gateway: see docs/operate/gateway.md. Setting url enables it.
gateway:
  url: "" # at which people reach that service, such as https://llm.example.com
  contact: ""
  providers: [openai, anthropic] # NAME, or NAME=URL
  secretName: clawd-providers # has the API key of each provider under its name
  drainSeconds: 600 # for open calls; added to terminationGracePeriodSeconds
  service: {type: LoadBalancer, port: 443} # the fields of service
# Further ports of the service; 0 = closed. The API keys, the certificate and the network policy of the API apply to them.
gateways:
  sidecar: 0 # proxy for calls of language models, such as 8088; settings.sidecar_model lists its providers
  redis: 0 # clients of Redis, such as 6379
  check: 0 # nginx, Caddy and other gateways that ask before they forward, such as 8090
  envoy: 0 # rate limit service for Envoy, such as 8083
# Edge nodes: a Deployment without volumes behind the service RELEASE-edge, which has the API and the gateways check and envoy. With
# authentication: certificates, the secret needs edge.crt and edge.key (clawd ca issue edge), which all edge nodes share.
edge:
  enabled: false
  minReplicas: 2
  maxReplicas: 10
  targetCPU: 60 # percent of resources.requests.cpu; the autoscaler needs metrics-server
  settings: {} # on top of settings, such as {edge_grace: 5m}
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 1Gi}
  service: {type: ClusterIP} # the fields of service; only port is inherited
  # These are not inherited, so that edge pods neither keep a full node from being scheduled nor get its access to backups.
  podLabels: {}
  affinity: {}
  topologySpreadConstraints: null
  serviceAccountName: ""
  # These are inherited unless you set them here: nodeSelector, tolerations, priorityClassName, podAnnotations, extraEnv, extraEnvFrom, extraVolumes,
  # extraVolumeMounts, initContainers and extraContainers.
networkPolicy:
  enabled: true
  # Who may call the API and the gateways; default: pods of the same namespace. An empty list admits everybody.
  clients:
    - podSelector: {}
  # If set, these may call the gateways and not the API, and clients may call only the API. Otherwise, everybody may call gateway.url.
  gatewayClients: null
  # Who may scrape the nodes if serviceMonitor is enabled.
  monitoring:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
      podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}
serviceMonitor:
  enabled: false
  labels: {} # those that your Prometheus selects, such as {release: prometheus}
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
affinity: {}
topologySpreadConstraints: null # default: over zones and hosts, where possible
priorityClassName: ""
podLabels: {}
podAnnotations: {}
podDisruptionBudget: {enabled: true, maxUnavailable: 1}
terminationGracePeriodSeconds: 60
# For IAM roles for service accounts or EKS Pod Identity. With a name and without create, the account must exist.
serviceAccount: {create: false, name: "", annotations: {}}
# These satisfy Pod Security "restricted". Where the platform assigns users, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
initContainers: []
extraContainers: []
