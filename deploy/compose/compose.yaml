# Three nodes, Prometheus and Grafana on one machine: GOOS=linux make build && docker compose -f deploy/compose/compose.yaml up --build
# Only loopback reaches it: http://localhost:8080, :8180 and :8280 are the nodes, :9090 Prometheus, :3000 Grafana.
name: clawd

x-node: &node
  build: {context: ../.., dockerfile: deploy/docker/Dockerfile}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s
  networks: [cluster]

x-environment: &environment
  CLAWD_HTTP_ADDR: 0.0.0.0:8080
  CLAWD_PEER_ADDR: 0.0.0.0:8081
  CLAWD_GOSSIP_ADDR: 0.0.0.0:7946
  # Nothing but this machine's loopback reaches the ports below.
  CLAWD_INSECURE: "true"
  CLAWD_JOIN: a:7946,b:7946,c:7946

services:
  a:
    <<: *node
    environment: {<<: *environment, CLAWD_NAME: a}
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["data-a:/data"]
  b:
    <<: *node
    environment: {<<: *environment, CLAWD_NAME: b}
    ports: ["127.0.0.1:8180:8080"]
    volumes: ["data-b:/data"]
  c:
    <<: *node
    environment: {<<: *environment, CLAWD_NAME: c}
    ports: ["127.0.0.1:8280:8080"]
    volumes: ["data-c:/data"]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/clawd.rules.yml:/etc/prometheus/clawd.rules.yml:ro
      - prometheus:/prometheus
    networks: [cluster]

  grafana:
    image: grafana/grafana:13.1.1
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/clawd-overview.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ../grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana
    networks: [cluster]
    depends_on: [prometheus]

networks:
  cluster: {}

volumes: {data-a: {}, data-b: {}, data-c: {}, prometheus: {}, grafana: {}}
