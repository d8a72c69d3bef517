"""These tests use the client's fake cluster."""

from tests.client.conftest import cluster

__all__ = ["cluster"]
