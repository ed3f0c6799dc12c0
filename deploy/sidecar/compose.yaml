# An agent whose model calls pass through a node: GOOS=linux make build && AGENT_IMAGE=… docker compose -f deploy/sidecar/compose.yaml up --build
# The agent reaches only the sidecar: the API and the peer port are on the loopback address of the node's container, and the agent's network has no
# route to the providers. To manage limits: docker compose exec clawd clawd policy list
name: clawd-sidecar

services:
  clawd:
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile}
    image: clawd
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 60s
    environment:
      CLAWD_SIDECAR_ADDR: 0.0.0.0:8088
      CLAWD_INSECURE: "true" # the sidecar needs no key, because only the agent can reach it
      CLAWD_ALLOWED_HOSTS: clawd
      CLAWD_SIDECAR_MODEL: openai=https://api.openai.com,anthropic=https://api.anthropic.com
      CLAWD_SIDECAR_AGENT: support-bot
      CLAWD_SIDECAR_FIXED_AGENT: "true"
      CLAWD_DEFAULT_POLICY: 1000000/1h
      CLAWD_DRAIN_TIMEOUT: 50s
    volumes: ["data:/data"]
    networks: [agent, providers]

  agent:
    image: ${AGENT_IMAGE:?name the image of your agent}
    networks: [agent]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    depends_on:
      clawd: {condition: service_healthy}
    environment:
      OPENAI_BASE_URL: http://clawd:8088/openai/v1
      ANTHROPIC_BASE_URL: http://clawd:8088/anthropic
      OPENAI_API_KEY: ${OPENAI_API_KEY:-}
      ANTHROPIC_API_KEY: ${ANTHROPIC_API_KEY:-}

networks:
  agent: {internal: true}
  providers: {}

volumes: {data: {}}
