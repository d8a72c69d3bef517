apiVersion: v2
name: ottla
description: A replicated commit log that speaks Kafka's protocol and gRPC
type: application
version: 0.9.0
appVersion: "0.9.0"
# Brokers take their ids from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
