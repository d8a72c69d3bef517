"""These tests use real broker processes."""

from tests.support.real_brokers import broker, shared_broker

__all__ = ["broker", "shared_broker"]
