# A cluster of three nodes on one machine, for trying it out: `docker compose -f cluster.compose.yaml up`.
# It has no access control: ports are published for this machine only.
x-node: &node
  image: seawall:0.1.0
  command: [server]
  restart: unless-stopped
  healthcheck:
    test: [CMD, seawall, admin, health]
    start_period: 5m
    start_interval: 2s
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 1048576
x-settings: &settings
  SEAWALL_DATA: /data
  SEAWALL_LISTEN: 0.0.0.0
  SEAWALL_ACCESS_OPEN: "true"
  SEAWALL_ROLES: metadata,bookie,broker
  SEAWALL_METADATA_ADDRESSES: a:7000,b:7000,c:7000
  SEAWALL_METADATA_FOUNDERS: 1@a:7000,2@b:7000,3@c:7000
  SEAWALL_BROKER_CLUSTER: compose
  # Brokers call each other at their Pulsar addresses, so these are the ones inside.
  SEAWALL_PULSAR_TUNNEL: "true"

services:
  a:
    <<: *node
    environment:
      <<: *settings
      SEAWALL_METADATA_MEMBER: 1
      SEAWALL_RPC_ADVERTISED: a:7000
      SEAWALL_HTTP_ADVERTISED: a:8080
      SEAWALL_PULSAR_ADVERTISED: a:6650
      SEAWALL_GRPC_ADVERTISED: localhost:9090
      SEAWALL_KAFKA_ADVERTISED: localhost:9092
    ports: ["127.0.0.1:6650:6650", "127.0.0.1:8080:8080", "127.0.0.1:9090:9090", "127.0.0.1:9092:9092"]
    volumes: ["a:/data"]
  b:
    <<: *node
    environment:
      <<: *settings
      SEAWALL_METADATA_MEMBER: 2
      SEAWALL_RPC_ADVERTISED: b:7000
      SEAWALL_HTTP_ADVERTISED: b:8080
      SEAWALL_PULSAR_ADVERTISED: b:6650
      SEAWALL_GRPC_ADVERTISED: localhost:9190
      SEAWALL_KAFKA_ADVERTISED: localhost:9192
    ports: ["127.0.0.1:6750:6650", "127.0.0.1:8180:8080", "127.0.0.1:9190:9090", "127.0.0.1:9192:9092"]
    volumes: ["b:/data"]
  c:
    <<: *node
    environment:
      <<: *settings
      SEAWALL_METADATA_MEMBER: 3
      SEAWALL_RPC_ADVERTISED: c:7000
      SEAWALL_HTTP_ADVERTISED: c:8080
      SEAWALL_PULSAR_ADVERTISED: c:6650
      SEAWALL_GRPC_ADVERTISED: localhost:9290
      SEAWALL_KAFKA_ADVERTISED: localhost:9292
    ports: ["127.0.0.1:6850:6650", "127.0.0.1:8280:8080", "127.0.0.1:9290:9090", "127.0.0.1:9292:9092"]
    volumes: ["c:/data"]
volumes:
  a:
  b:
  c:
