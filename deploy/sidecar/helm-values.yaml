# The sidecar inside every node, for all programs of a namespace:
#   helm install clawd deploy/helm/clawd --values deploy/sidecar/helm-values.yaml
# A program trusts the certificate of the nodes, and sets
#   OPENAI_BASE_URL=https://clawd:8088/openai/v1
#   OPENAI_API_KEY=ock_…:sk-…    (clawd key create --role agent --agents support-bot, and the provider's key)
secrets: {name: clawd-secrets}
tls: {secretName: clawd-tls}
gateways: {sidecar: 8088}
networkPolicy:
  # Agents reach only the port of the sidecar. The API is open to pods with this label.
  gatewayClients: [{podSelector: {}}]
  clients: [{podSelector: {matchLabels: {clawd-api: "true"}}}]
settings:
  sidecar_model:
    - openai=https://api.openai.com
    - anthropic=https://api.anthropic.com
  sidecar_fixed_agent: true # the agent of the key pays
  default_policy: 1000000/1h
  drain_timeout: 50s # open streams get half; Kubernetes ends the pod after 60 s
