"""One broker: its components, and the order in which they start and stop."""

from ottla.broker.lifecycle import Broker

__all__ = ["Broker"]
