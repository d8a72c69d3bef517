"""Kafka's listeners: connections, frames, the order of responses, memory."""
