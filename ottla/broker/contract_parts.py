"""Wires what decides the contracts of topics."""

from ottla.broker.wiring import BrokerParts
from ottla.cluster.serving.contracts.learning import Contracts
from ottla.cluster.serving.contracts.sampling import Sampler
from ottla.cluster.serving.subscribe.decoding import Decoder


def wire_contracts(parts: BrokerParts) -> Contracts:
    """Make it. It reads through the links of subscriptions, which are wired later."""
    control = parts.control
    sampler = Sampler(lambda: parts.subscriptions.peers, Decoder(parts.readers))
    clock = control.surroundings.clock
    return Contracts(control.metadata, control.controller, sampler, parts.settings_of, clock)
