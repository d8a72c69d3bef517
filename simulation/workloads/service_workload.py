"""The interface between a scenario and the workload of one service, such as queues."""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, Protocol

from ottla.controller.requests import ConfigChanges, NewTopic, Request
from ottla.model.administration import ConfigChange
from ottla.model.ids import Offset, TopicPartition
from simulation.checks.invariants import Invariants
from simulation.machines.node import BrokerMachine
from simulation.workloads.workload import Site
from simulation.world import World


class Plan(NamedTuple):
    """The cluster of a seed, before it starts."""

    world: World
    machines: Sequence[BrokerMachine]
    invariants: Invariants
    topics: Sequence[NewTopic]
    """The topics of the other workloads, which anyone may read."""
    new_topic: Callable[[str, Mapping[str, str]], NewTopic]
    """Draws the partitions and replicas of a topic with this name and these settings."""


class ServiceWorkload(Protocol):
    """Clients of one service, and the checks of their history."""

    @property
    def topics(self) -> Sequence[NewTopic]:
        """Its own topics. The scenario checks only that their replicas are equal."""

    @property
    def requests(self) -> Sequence[Request]:
        """Idempotent requests to the controller, which all brokers apply before :meth:`start`."""

    def start(self, site: Site) -> None:
        """Start the clients."""

    def end(self) -> None:
        """Stop disturbing the clients, and let them finish; the faults are over."""

    def missing(self) -> str | None:
        """Describe what is not finished yet. Called when the cluster itself has recovered."""

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Raise a violation unless the history agrees with the committed ``values``."""

    def close(self) -> None:
        """Stop all clients."""


def partitions_of(topics: Sequence[NewTopic]) -> list[TopicPartition]:
    """Return the partitions of topics."""
    return [
        TopicPartition(topic.name, number)
        for topic in topics
        for number in range(topic.partitions or 1)
    ]


def config_changes(name: str, settings: Mapping[str, object]) -> tuple[ConfigChanges]:
    """Return what gives one topic or group these settings."""
    changes = tuple(ConfigChange(key, str(value)) for key, value in settings.items())
    return (ConfigChanges(name=name, changes=changes),)
