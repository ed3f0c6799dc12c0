# An agent whose model calls pass through a node: make build && AGENT_IMAGE=… docker compose -f deploy/sidecar/compose.yaml up --build
# The agent shares the network of the node, so all listeners stay on loopback. To manage limits: docker compose exec clawd /clawd policy list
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
      CLAWD_SIDECAR_ADDR: 127.0.0.1:8088
      CLAWD_SIDECAR_MODEL: openai=https://api.openai.com,anthropic=https://api.anthropic.com
      CLAWD_SIDECAR_AGENT: support-bot
      CLAWD_DEFAULT_POLICY: 1000000/1h
      CLAWD_DRAIN_TIMEOUT: 50s
    volumes: ["data:/data"]

  agent:
    image: ${AGENT_IMAGE:?name the image of your agent}
    network_mode: service:clawd
    depends_on:
      clawd: {condition: service_healthy}
    environment:
      OPENAI_BASE_URL: http://127.0.0.1:8088/openai/v1
      ANTHROPIC_BASE_URL: http://127.0.0.1:8088/anthropic
      OPENAI_API_KEY: ${OPENAI_API_KEY:-}
      ANTHROPIC_API_KEY: ${ANTHROPIC_API_KEY:-}

volumes: {data: {}}
