"""Kafka's requests for authentication and authorization."""
