"""Table rows for topics and brokers."""

import asyncio
from collections.abc import Sequence
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.copies import CopyHealth, copy_health_of
from ottla.client.admin.logs import Count
from ottla.client.admin.servers import Server, are_groups, servers_of
from ottla.client.admin.size_limits import TopicUsage, usage_of
from ottla.client.admin.sizes import archived_bytes, uploads_behind, with_sizes
from ottla.client.admin.stalled_brokers import describe_if_stalled
from ottla.client.admin.values import (
    BrokerAddress,
    ClusterDescription,
    TopicDescription,
)
from ottla.model.administration import BrokerDescription
from ottla.model.errors import OttlaError, RefusedError
from ottla.model.ids import NO_BROKER
from ottla.model.replica_health import is_under_replicated
from ottla.tools.console.rates import Amount
from ottla.tools.health.disk_checks import disk_growth

HOUR_MS: Final = 3_600_000

NO_CONTROLLER: Final = (
    "there is no controller, so the states of brokers and partitions may be outdated; start the "
    "stopped brokers"
)


class TopicRow(NamedTuple):
    """A topic in a list."""

    name: str
    is_internal: bool
    partitions: int
    replicas: int
    amount: Amount | None
    """``None``: a leader is unavailable, or the user may not describe it."""
    offsets: int | None
    """From the start to the end of its logs."""
    records: Count | None
    """``None``: not counted, or a partition is unavailable."""
    offline: int
    under_replicated: int
    archived_bytes: int = 0
    uploads_behind: str = ""
    usage: TopicUsage | None = None
    """``None``: it has no size limit."""
    copy: CopyHealth | None = None
    """``None``: it is not a mirror's copy."""
    is_outdated: bool = False
    """There is no controller, so the leaders and replicas may have stopped since."""


class BrokerRow(NamedTuple):
    """A broker in a list."""

    address: BrokerAddress
    is_controller: bool
    description: BrokerDescription | None
    """``None``: it does not respond, or the user may not describe it."""
    is_hidden: bool = False
    """The user may not describe it."""

    @property
    def state(self) -> str:
        """The state in a word or two."""
        if self.address.is_fenced:
            is_stalled = self.description is not None and self.description.has_stalled_disk
            return "disk problem" if is_stalled else "not serving"
        if self.address.is_shutting_down:
            is_full = self.description is not None and self.description.has_full_disk
            return "disk full" if is_full else "stopping"
        if self.description is None:
            return self._role if self.is_hidden else "no response"
        if any(directory.error for directory in self.description.log_directories):
            return "disk full" if self.description.has_full_disk else "disk problem"
        load = self.description.load
        is_saturated = load is not None and load.is_saturated
        return "saturated" if is_saturated and not self.address.demotion else self._role

    @property
    def _role(self) -> str:
        if self.address.demotion is not None:
            return "demoted"
        return "draining" if self.address.is_draining else "serving"

    @property
    def full_in_ms(self) -> int | None:
        """The time until its disk is full, at the last day's rate.

        ``None``: that is not known; less than 0: never.
        """
        if self.description is None or (growth := disk_growth(self.description)) is None:
            return None
        if growth <= 0:
            return -1
        usable = sum(each.usable_bytes for each in self.description.log_directories)
        return max(0, usable) * HOUR_MS // growth


class ServerRows(NamedTuple):
    """The brokers of a server in a list."""

    server: Server | None
    """``None``: the list has no headings."""
    rows: Sequence[BrokerRow]

    @property
    def down(self) -> int:
        """The number of brokers that are not serving or do not respond."""
        return sum(row.state in {"not serving", "no response"} for row in self.rows)


def by_server(rows: Sequence[BrokerRow]) -> list[ServerRows]:
    """Group the brokers, unless all or none of them share a server."""
    servers = servers_of(row.address for row in rows)
    if not are_groups(servers):
        return [ServerRows(None, rows)]
    by_id = {row.address.broker_id: row for row in rows}
    return [ServerRows(each, [by_id[at] for at in each.broker_ids]) for each in servers]


def topic_row(topic: TopicDescription, records: Count | None) -> TopicRow:
    """Summarize a topic."""
    parts = topic.partitions
    is_sized = all(part.high_watermark >= 0 and part.size_bytes >= 0 for part in parts)
    amount = Amount(
        sum(part.high_watermark for part in parts), sum(part.size_bytes for part in parts)
    )
    offsets = sum(max(0, part.high_watermark - max(0, part.log_start_offset)) for part in parts)
    return TopicRow(
        name=topic.name,
        is_internal=topic.is_internal,
        partitions=len(parts),
        replicas=max((len(part.replicas) for part in parts), default=0),
        amount=amount if is_sized else None,
        offsets=offsets if is_sized else None,
        records=records,
        offline=sum(part.leader == NO_BROKER for part in parts),
        under_replicated=sum(map(is_under_replicated, parts)),
        archived_bytes=archived_bytes(topic),
        uploads_behind=uploads_behind(topic),
        usage=usage_of(topic),
        copy=copy_health_of(topic),
    )


async def topics_of(admin: Admin, *, include_internal: bool) -> list[TopicDescription]:
    """Return all topics with their sizes."""
    return await with_sizes(admin, await admin.describe_topics(include_internal=include_internal))


async def has_controller(admin: Admin) -> bool:
    """Return whether there is a controller, so that the states of brokers and replicas are current.

    The quorum reports a loss first, but not every user may describe it.
    """
    try:
        return (await admin.describe_quorum()).leader_id != NO_BROKER
    except RefusedError:
        return (await admin.describe_cluster()).has_controller


async def brokers_of(admin: Admin, cluster: ClusterDescription) -> list[BrokerRow]:
    """Describe each broker."""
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
