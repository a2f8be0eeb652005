# A cluster in containers, to look at and to copy from: three etcd, an S3 server, every role, Prometheus
# with the alerts, Grafana with data sources and dashboards, and an agent that pushes profiles of Prometheus.
# Build the image first (`docker build -f deploy/docker/Dockerfile -t flamelake .`), then `docker compose -f deploy/compose/compose.yaml up`.
# Push to http://localhost:4040, look at http://localhost:3000 (Grafana) and http://localhost:9090 (alerts). For trial: the keys are public.
# Operate it from inside a container: `docker compose -f deploy/compose/compose.yaml exec querier-0 flamelake ring --url http://127.0.0.1:4041`.
name: flamelake

x-flamelake: &flamelake
  image: ${FLAMELAKE_IMAGE:-flamelake}
  restart: unless-stopped
  stop_grace_period: 3m
  volumes: ["./flamelake.yaml:/etc/flamelake.yaml:ro"]
  depends_on: [etcd-0, etcd-1, etcd-2, s3]

x-etcd: &etcd
  image: quay.io/coreos/etcd:v3.5.36
  restart: unless-stopped

services:
  etcd-0:
    <<: *etcd
    command: [etcd, --name=etcd-0, --initial-advertise-peer-urls=http://etcd-0:2380, --advertise-client-urls=http://etcd-0:2379, --listen-peer-urls=http://0.0.0.0:2380, --listen-client-urls=http://0.0.0.0:2379, "--initial-cluster=etcd-0=http://etcd-0:2380,etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380"]
  etcd-1:
    <<: *etcd
    command: [etcd, --name=etcd-1, --initial-advertise-peer-urls=http://etcd-1:2380, --advertise-client-urls=http://etcd-1:2379, --listen-peer-urls=http://0.0.0.0:2380, --listen-client-urls=http://0.0.0.0:2379, "--initial-cluster=etcd-0=http://etcd-0:2380,etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380"]
  etcd-2:
    <<: *etcd
    command: [etcd, --name=etcd-2, --initial-advertise-peer-urls=http://etcd-2:2380, --advertise-client-urls=http://etcd-2:2379, --listen-peer-urls=http://0.0.0.0:2380, --listen-client-urls=http://0.0.0.0:2379, "--initial-cluster=etcd-0=http://etcd-0:2380,etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380"]
  s3:
    image: versity/versitygw:v1.8.0
    restart: unless-stopped
    environment: {ROOT_ACCESS_KEY_ID: flamelake, ROOT_SECRET_ACCESS_KEY: flamelake-secret}
    # Volumes of before keep the attributes of objects in a folder, others in the files' own.
    entrypoint: [sh, -c, "mkdir -p /data/objects/profiles; test ! -d /data/attributes || set -- --sidecar /data/attributes; exec versitygw --port :7070 posix $$@ /data/objects"]
    volumes: ["objects:/data"]

  distributor-0: {<<: *flamelake, hostname: distributor-0, command: ["--config.file=/etc/flamelake.yaml", "--target=distributor"]}
  distributor-1: {<<: *flamelake, hostname: distributor-1, command: ["--config.file=/etc/flamelake.yaml", "--target=distributor"]}
  ingester-0: {<<: *flamelake, hostname: ingester-0, command: ["--config.file=/etc/flamelake.yaml", "--target=ingester"]}
  ingester-1: {<<: *flamelake, hostname: ingester-1, command: ["--config.file=/etc/flamelake.yaml", "--target=ingester"]}
  ingester-2: {<<: *flamelake, hostname: ingester-2, command: ["--config.file=/etc/flamelake.yaml", "--target=ingester"]}
  store-gateway-0: {<<: *flamelake, hostname: store-gateway-0, command: ["--config.file=/etc/flamelake.yaml", "--target=store-gateway"]}
  store-gateway-1: {<<: *flamelake, hostname: store-gateway-1, command: ["--config.file=/etc/flamelake.yaml", "--target=store-gateway"]}
  querier-0: {<<: *flamelake, hostname: querier-0, command: ["--config.file=/etc/flamelake.yaml", "--target=querier"]}
  querier-1: {<<: *flamelake, hostname: querier-1, command: ["--config.file=/etc/flamelake.yaml", "--target=querier"]}
  compactor-0: {<<: *flamelake, hostname: compactor-0, command: ["--config.file=/etc/flamelake.yaml", "--target=compactor"]}
  compactor-1: {<<: *flamelake, hostname: compactor-1, command: ["--config.file=/etc/flamelake.yaml", "--target=compactor"]}

  # One address for pushes and queries.
  front:
    image: nginx:1.30-alpine
    restart: unless-stopped
    ports: ["127.0.0.1:4040:4040"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    depends_on: [distributor-0, distributor-1, querier-0, querier-1]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["./prometheus.yaml:/etc/prometheus/prometheus.yml:ro", "../alerts:/etc/prometheus/alerts:ro"]

  agent:
    image: grafana/alloy:v1.20.0
    restart: unless-stopped
    command: [run, /etc/alloy/agent.alloy]
    volumes: ["./agent.alloy:/etc/alloy/agent.alloy:ro"]
    depends_on: [front, prometheus]

  grafana:
    image: grafana/grafana:13.2.3
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true", GF_AUTH_ANONYMOUS_ORG_ROLE: Admin}
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - ../dashboards:/var/lib/grafana/dashboards:ro
    depends_on: [front, prometheus]

volumes:
  objects: {}
