# Mutual TLS for the brokers of docker-compose.yml, on all ports; only the health probes need no certificate:
#
#   ottla certs create --out certs
#   docker-compose -f docker-compose.yml -f docker-compose.tls.yml up --build
#   ottla --certs certs topic create web

services:
  broker-0:
    environment:
      OTTLA_SSL_CA_LOCATION: /run/secrets/ca
      OTTLA_SSL_CERTIFICATE_LOCATION: /run/secrets/broker-0
      OTTLA_SSL_KEY_LOCATION: /run/secrets/broker-0-key
    secrets: [ca, broker-0, broker-0-key]

  broker-1:
    environment:
      OTTLA_SSL_CA_LOCATION: /run/secrets/ca
      OTTLA_SSL_CERTIFICATE_LOCATION: /run/secrets/broker-1
      OTTLA_SSL_KEY_LOCATION: /run/secrets/broker-1-key
    secrets: [ca, broker-1, broker-1-key]

  broker-2:
    environment:
      OTTLA_SSL_CA_LOCATION: /run/secrets/ca
      OTTLA_SSL_CERTIFICATE_LOCATION: /run/secrets/broker-2
      OTTLA_SSL_KEY_LOCATION: /run/secrets/broker-2-key
    secrets: [ca, broker-2, broker-2-key]

secrets:
  ca: {file: "${OTTLA_CERTS:-./certs}/ca.pem"}
  broker-0: {file: "${OTTLA_CERTS:-./certs}/broker-0.pem"}
  broker-0-key: {file: "${OTTLA_CERTS:-./certs}/broker-0-key.pem"}
  broker-1: {file: "${OTTLA_CERTS:-./certs}/broker-1.pem"}
  broker-1-key: {file: "${OTTLA_CERTS:-./certs}/broker-1-key.pem"}
  broker-2: {file: "${OTTLA_CERTS:-./certs}/broker-2.pem"}
  broker-2-key: {file: "${OTTLA_CERTS:-./certs}/broker-2-key.pem"}
