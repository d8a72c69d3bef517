"""What the pages show of a cluster: topics and their sizes, brokers and their disks."""

from __future__ import annotations

import asyncio
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.stalled_brokers import describe_if_stalled
from ottla.client.admin.values import (
    BrokerAddress,
    ClusterDescription,
    TopicDescription,
)
from ottla.console.rates import Amount
from ottla.console.troubles import is_out_of_sync
from ottla.model.administration import BrokerDescription
from ottla.model.errors import OttlaError, RefusedError
from ottla.model.ids import NO_BROKER

HOUR_MS: Final = 3_600_000


class TopicRow(NamedTuple):
    """A topic in a list."""

    name: str
    is_internal: bool
    partitions: int
    replicas: int
    amount: Amount
    kept: int
    """Offsets between the beginning and the end of its logs: its records, if none are compacted."""
    troubles: int
    """Partitions without a leader, or with fewer replicas in sync than they should have."""


class BrokerRow(NamedTuple):
    """A broker in a list."""

    address: BrokerAddress
    is_controller: bool
    description: BrokerDescription | None
    """``None``: it does not answer, or not this user."""
    is_hidden: bool = False
    """This user may not see how it is."""

    @property
    def state(self) -> str:
        """Return it in a word or two."""
        if self.address.is_fenced:
            is_stalled = self.description is not None and self.description.has_stalled_disk
            return "disk trouble" if is_stalled else "not serving"
        if self.address.is_shutting_down:
            return "stopping"
        if self.is_hidden:
            return "serving"
        if self.description is None:
            return "no answer"
        if any(directory.error for directory in self.description.log_directories):
            return "disk trouble"
        return "draining" if self.address.is_draining else "serving"

    @property
    def full_in_ms(self) -> int | None:
        """Return when its disk is full if it fills as on the last day.

        ``None``: that is not known; less than 0: never.
        """
        if self.description is None or self.description.machine is None:
            return None
        growth = self.description.machine.disk_growth_bytes_per_hour
        if growth is None:
            return None
        if growth <= 0:
            return -1
        usable = sum(each.usable_bytes for each in self.description.log_directories)
        return max(0, usable) * HOUR_MS // growth


def topic_row(topic: TopicDescription) -> TopicRow:
    """Sum up a topic. What no leader reports counts as nothing."""
    parts = topic.partitions
    return TopicRow(
        name=topic.name,
        is_internal=topic.is_internal,
        partitions=len(parts),
        replicas=max((len(part.replicas) for part in parts), default=0),
        amount=Amount(
            sum(max(0, part.high_watermark) for part in parts),
            sum(max(0, part.size_bytes) for part in parts),
        ),
        kept=sum(max(0, part.high_watermark - max(0, part.log_start_offset)) for part in parts),
        troubles=sum(part.leader == NO_BROKER or is_out_of_sync(part) for part in parts),
    )


async def topics_of(admin: Admin, *, include_internal: bool) -> list[TopicDescription]:
    """Return all topics with their sizes."""
    return await with_sizes(admin, await admin.describe_topics(include_internal=include_internal))


async def brokers_of(admin: Admin, cluster: ClusterDescription) -> list[BrokerRow]:
    """Ask each broker how it is."""
    answers = await asyncio.gather(*(_described(admin, each) for each in cluster.brokers))
    return [
        BrokerRow(address, address.broker_id == cluster.controller_id, *answer)
        for address, answer in zip(cluster.brokers, answers, strict=True)
    ]


async def _described(admin: Admin, broker: BrokerAddress) -> tuple[BrokerDescription | None, bool]:
    if broker.is_fenced:
        return await describe_if_stalled(admin, broker.broker_id), False
    try:
        return await admin.describe_broker(broker.broker_id, with_partitions=False), False
    except RefusedError:
        return None, True
    except OttlaError:
        return None, False
