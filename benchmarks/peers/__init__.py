"""Ottla beside Apache Kafka and NATS JetStream: ``make bench-peers``."""
