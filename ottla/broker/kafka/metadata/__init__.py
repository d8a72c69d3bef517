"""Kafka's requests about brokers, topics and versions."""
