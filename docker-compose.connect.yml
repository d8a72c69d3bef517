# A Kafka Connect worker (docs/connect.md) for the brokers of docker-compose.yml. Its image has Java and `ottla sql`.
#
#   export COMPOSE_FILE=docker-compose.yml:docker-compose.connect.yml
#   docker-compose up --build -d
#   docker-compose exec -e PGPASSWORD=... connect ottla connect add shop --from postgres://ann@db.example/store
#
# Add --to postgres://... to load a warehouse (docs/warehouse.md).
#
# The first start downloads the worker's jars into its volume, which also keeps the passwords. The REST port has
# no authentication, so it listens only within the worker's container. Metrics are at 127.0.0.1:8193.

services:
  connect:
    image: ottla-connect
    build:
      context: .
      args:
        EXTRAS: loader
        PACKAGES: openjdk-25-jre-headless maven
    command: connect up --metrics-listen 0.0.0.0:8193
    user: ottla
    init: true
    restart: unless-stopped
    stop_grace_period: 45s
    depends_on: [broker-0, broker-1, broker-2]
    environment:
      OTTLA_BOOTSTRAP: broker-0:7092,broker-1:7092,broker-2:7092
      OTTLA_KAFKA_BOOTSTRAP: broker-0:19092,broker-1:19092,broker-2:19092
    extra_hosts: ["host.docker.internal:host-gateway"]  # for a database on this machine
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as web; web.urlopen('http://127.0.0.1:8083/health')"]
      start_period: 5m
    ports: ["127.0.0.1:8193:8193"]
    volumes: ["connect:/var/lib/ottla"]

volumes:
  connect:
