# One node with access control and TLS: `docker compose -f standalone.compose.yaml up`.
# Set SEAWALL_HOST to the name by which clients reach this machine.
services:
  seawall:
    image: seawall:0.1.0
    restart: unless-stopped
    environment:
      SEAWALL_PULSAR_ADVERTISED: ${SEAWALL_HOST:-localhost}:6650
    ports:
      - "6650:6650" # Pulsar
      - "6651:6651" # Pulsar with TLS
      - "8080:8080" # administration, metrics, health
      - "8443:8443" # the same with TLS
      - "9090:9090" # gRPC
      - "9091:9091" # gRPC with TLS
      - "9092:9092" # Kafka
      - "9093:9093" # Kafka with TLS
    volumes:
      - data:/data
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
volumes:
  data:
