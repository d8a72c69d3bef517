"""Which brokers share a server: those that advertise the same host, and have the same rack.

The controller places replicas by the same two values. They are known also of a broker that is down,
and need no setting. The rack tells apart machines that are reached through one host, such as a load
balancer.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from ottla.client.admin.values import BrokerAddress


@dataclass(frozen=True, slots=True)
class Server:
    """A machine, and the brokers that run on it."""

    name: str
    """The host."""
    rack: str
    broker_ids: tuple[int, ...]
    """In ascending order."""


def servers_of(brokers: Iterable[BrokerAddress]) -> list[Server]:
    """Return the servers, in the order of their lowest broker ids."""
    found: dict[tuple[str, str], list[int]] = defaultdict(list)
    for broker in sorted(brokers, key=lambda each: each.broker_id):
        found[broker.address.host, broker.rack].append(broker.broker_id)
    return [Server(host, rack, tuple(ids)) for (host, rack), ids in found.items()]


def are_groups(servers: Sequence[Server]) -> bool:
    """Return whether a list of brokers is clearer by server: neither all share one, nor none."""
    return len(servers) > 1 and any(len(each.broker_ids) > 1 for each in servers)
