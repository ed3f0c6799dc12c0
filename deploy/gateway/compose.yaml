# A company's gateway on one machine: two nodes behind HAProxy. See docs/operate/gateway.md.
name: clawd-gateway

x-node: &node
  build: {context: ../.., dockerfile: deploy/docker/Dockerfile}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 11m # open calls get ten minutes
  secrets: [admin.key, gossip.key, peer.secret, tls.crt, tls.key, openai.key, anthropic.key]

x-environment: &environment
  CLAWD_GATEWAY: "true"
  CLAWD_ADVERTISE_SIDECAR: ${GATEWAY_URL:?set it to the address for people, such as https://llm.example.com}
  CLAWD_SIDECAR_CONTACT: ${GATEWAY_CONTACT:-}
  CLAWD_SIDECAR_MEMBERS_ONLY: ${GATEWAY_MEMBERS_ONLY:-false}
  # If you use only one provider, remove the other one here and from both lists of secrets.
  CLAWD_SIDECAR_CREDENTIAL: openai=file:/run/secrets/openai.key,anthropic=file:/run/secrets/anthropic.key
  CLAWD_SIDECAR_ADDR: 0.0.0.0:8088
  CLAWD_HTTP_ADDR: 0.0.0.0:8080
  CLAWD_PEER_ADDR: 0.0.0.0:8081
  CLAWD_GOSSIP_ADDR: 0.0.0.0:7946
  CLAWD_JOIN: node-a:7946,node-b:7946
  CLAWD_ADMIN_KEY_FILE: /run/secrets/admin.key
  CLAWD_GOSSIP_KEY_FILE: /run/secrets/gossip.key
  CLAWD_PEER_SECRET_FILE: /run/secrets/peer.secret
  CLAWD_TLS_CERT_FILE: /run/secrets/tls.crt
  CLAWD_TLS_KEY_FILE: /run/secrets/tls.key
  # For commands inside the container.
  CLAWD_ADDR: https://127.0.0.1:8080
  CLAWD_CA_FILE: /run/secrets/tls.crt

services:
  node-a:
    <<: *node
    environment: {<<: *environment, CLAWD_NAME: a}
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["data-a:/data"]
  node-b:
    <<: *node
    environment: {<<: *environment, CLAWD_NAME: b}
    ports: ["127.0.0.1:8180:8080"]
    volumes: ["data-b:/data"]
  balancer:
    image: haproxy:3.2
    restart: unless-stopped
    cap_drop: [ALL]
    sysctls: {net.ipv4.ip_unprivileged_port_start: 443}
    ports: ["443:443"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

secrets:
  admin.key: {file: secrets/admin.key}
  gossip.key: {file: secrets/gossip.key}
  peer.secret: {file: secrets/peer.secret}
  tls.crt: {file: secrets/tls.crt}
  tls.key: {file: secrets/tls.key}
  openai.key: {file: secrets/openai.key}
  anthropic.key: {file: secrets/anthropic.key}

volumes: {data-a: {}, data-b: {}}
