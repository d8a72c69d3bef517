"""The import path that 0.1.0 offered for :mod:`ottla.testing.forked_brokers`."""

from ottla.testing.forked_brokers import IS_FORKING, ForkedBroker, ForkServer, launch, warm_up

__all__ = ["IS_FORKING", "Nursery", "Nursling", "launch", "warm_up"]

Nursery = ForkServer
Nursling = ForkedBroker
