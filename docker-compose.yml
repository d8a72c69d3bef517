# Three brokers on one machine: docker-compose up --build, then ottla topic create web.
#
#                      Kafka's clients                  gRPC, and the command ottla
# on this machine      127.0.0.1:9092, :9093, :9094     127.0.0.1:7092, :7093, :7094
# in a container       broker-0:19092 and so on         broker-0:7092 and so on
#
# The schema registry is at http://127.0.0.1:8081 (or $SCHEMA_REGISTRY_PORT), and http://broker-0:8081 in a container.
#
# A container is one of this network (docker run --network ottla_default ...), or a service added below. One
# address is enough: a broker tells each client where the others are as that client reaches them, by the
# listener that it came by. docker-compose.tls.yml adds TLS; see docs/networking.md.

x-broker: &broker
  image: ottla
  restart: unless-stopped
  stop_grace_period: 30s

x-settings: &settings
  OTTLA_CONTROLLER_QUORUM_VOTERS: 0@broker-0:7092,1@broker-1:7092,2@broker-2:7092
  OTTLA_DEFAULT_REPLICATION_FACTOR: "3"
  OTTLA_MIN_INSYNC_REPLICAS: "2"
  OTTLA_GRPC_LISTEN: CONTAINERS://0.0.0.0:7092,HOST://0.0.0.0:17092
  OTTLA_GRPC_REPLICATION_LISTEN: 0.0.0.0:7292  # only between the brokers
  OTTLA_LISTENERS: HOST://0.0.0.0:9092,CONTAINERS://0.0.0.0:19092
  OTTLA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:AUTO,CONTAINERS:AUTO
  OTTLA_ALLOW_OPEN_LISTENERS: "true"  # no login: for this machine and the containers of this network
  OTTLA_HTTP_API_ENABLE: "true"  # curl localhost:8092/v1/..., see docs/http-api.md

services:
  broker-0:
    <<: *broker
    build: .  # for all three
    environment:
      <<: *settings
      OTTLA_NODE_ID: "0"
      OTTLA_GRPC_ADVERTISED: CONTAINERS://broker-0:7092,HOST://127.0.0.1:7092
      OTTLA_ADVERTISED_LISTENERS: HOST://127.0.0.1:9092,CONTAINERS://broker-0:19092
      OTTLA_SCHEMA_REGISTRY_ADVERTISED: HOST=127.0.0.1:${SCHEMA_REGISTRY_PORT:-8081}
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:7092:17092", "127.0.0.1:8092:8092", "127.0.0.1:${SCHEMA_REGISTRY_PORT:-8081}:8081"]
    volumes: ["data-0:/var/lib/ottla"]

  broker-1:
    <<: *broker
    environment:
      <<: *settings
      OTTLA_NODE_ID: "1"
      OTTLA_GRPC_ADVERTISED: CONTAINERS://broker-1:7092,HOST://127.0.0.1:7093
      OTTLA_ADVERTISED_LISTENERS: HOST://127.0.0.1:9093,CONTAINERS://broker-1:19092
      OTTLA_SCHEMA_REGISTRY_ADVERTISED: HOST=127.0.0.1:18082
    ports: ["127.0.0.1:9093:9092", "127.0.0.1:7093:17092", "127.0.0.1:8093:8092", "127.0.0.1:18082:8081"]
    volumes: ["data-1:/var/lib/ottla"]

  broker-2:
    <<: *broker
    environment:
      <<: *settings
      OTTLA_NODE_ID: "2"
      OTTLA_GRPC_ADVERTISED: CONTAINERS://broker-2:7092,HOST://127.0.0.1:7094
      OTTLA_ADVERTISED_LISTENERS: HOST://127.0.0.1:9094,CONTAINERS://broker-2:19092
      OTTLA_SCHEMA_REGISTRY_ADVERTISED: HOST=127.0.0.1:18083
    ports: ["127.0.0.1:9094:9092", "127.0.0.1:7094:17092", "127.0.0.1:8094:8092", "127.0.0.1:18083:8081"]
    volumes: ["data-2:/var/lib/ottla"]

volumes:
  data-0:
  data-1:
  data-2:
