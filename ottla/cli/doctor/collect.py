"""Collects the facts: asks all brokers at the same time, none for longer than some seconds.

What a broker does not answer, or this user may not see, is left out and said to be unseen.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple, TypeVar

from ottla.cli.doctor.facts import Answered, Backlog, Endpoint, Facts, Unmatchable
from ottla.cli.doctor.machine_checks import GRPC
from ottla.client.addresses import Address, parse_addresses
from ottla.client.admin.admin import Admin
from ottla.client.admin.checked_access import known_users
from ottla.client.admin.groups import GroupDescription
from ottla.client.admin.stalled_brokers import describe_if_stalled
from ottla.client.admin.transactions import TransactionDescription
from ottla.client.admin.values import BrokerAddress, ClusterDescription, TopicDescription
from ottla.model.acls import Permission
from ottla.model.administration import ConfigResource
from ottla.model.errors import OttlaError, SecurityDisabledError
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.limits import TOPICS_PER_REQUEST_MAX
from ottla.model.unmatchable import quota_problem, rule_problem

ANSWER_TIMEOUT_S: Final = 5.0
"""A broker that needs longer hangs."""
CONNECT_TIMEOUT_S: Final = 2.0
GROUP_WATCH_S: Final = 6.0
"""Longer than a healthy group needs to rebalance, with the three seconds that it waits for more
members, and than the five seconds after which clients commit."""
BACKLOG_AGE_MAX_MS: Final = 600_000
"""Twice the time that clients allow an application between two polls."""
DESCRIBED_MAX: Final = 200
"""Groups and open transactions, each of which costs a request."""
AT_ONCE: Final = 16

_SETTINGS: Final = (
    "min.insync.replicas",
    "retention.ms",
    "segment.ms",
    "cleanup.policy",
    "retention.bytes",
    "segment.bytes",
    "max.message.bytes",
)
_REBALANCING: Final = ("PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling")
_OPEN: Final = ("Ongoing", "PrepareCommit", "PrepareAbort")

T = TypeVar("T")
Item = TypeVar("Item")


class _Old(NamedTuple):
    committed: int
    written_ms: int


class Collector:
    """Asks the brokers of one cluster."""

    def __init__(self, admin: Admin, bootstrap: str) -> None:
        self._admin = admin
        self._bootstrap = bootstrap
        self._unseen: list[str] = []

    async def collect(self) -> Facts:
        """Return what could be seen; raises :exc:`OttlaError` if no broker answers."""
        admin = self._admin
        cluster = await admin.describe_cluster()
        topics, quorum, answers, groups, transactions, changes = await asyncio.gather(
            self._seen("topics", admin.describe_topics(include_internal=True)),
            self._seen("the metadata quorum", admin.describe_quorum()),
            self._brokers(cluster),
            self._groups(),
            self._transactions(),
            self._seen("recent changes", admin.list_recent_changes()),
        )
        serving = [number for number, each in answers.items() if not each.broker.has_stalled_disk]
        (
            settings,
            endpoints,
            rebalancing_ms,
            backlogs,
            broker_settings,
            stored,
        ) = await asyncio.gather(
            self._settings(topics or ()),
            _try_all(_endpoints(cluster, answers)),
            self._rebalancing(groups),
            self._backlogs(groups, topics or ()),
            _each(serving, self._broker_settings),
            self._seen("rules and quotas", self._unmatchable()),
        )
        return Facts(
            now_ms=_now_ms(),
            bootstrap=parse_addresses(self._bootstrap),
            cluster=cluster,
            topics=tuple(topics or ()),
            quorum=quorum,
            answers=answers,
            endpoints=endpoints,
            topic_settings=settings,
            groups=tuple(groups),
            rebalancing_ms=rebalancing_ms,
            transactions=tuple(transactions),
            backlogs=backlogs,
            broker_settings=dict(zip(serving, broker_settings, strict=True)),
            unmatchable=stored or Unmatchable(),
            recent_changes=tuple(changes or ()),
            unseen=tuple(self._unseen),
        )

    async def _seen(self, what: str, answer: Awaitable[T]) -> T | None:
        """Return the answer; ``None`` and a line in ``unseen`` if there is none in time."""
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT_S):
                return await answer
        except TimeoutError:
            self._unseen.append(f"{what}: no answer within {ANSWER_TIMEOUT_S:g} seconds")
        except OttlaError as error:
            self._unseen.append(f"{what}: {error}")
        return None

    async def _brokers(self, cluster: ClusterDescription) -> dict[int, Answered]:
        async def ask(address: BrokerAddress) -> Answered | None:
            admin, broker_id, asked_at_ms = self._admin, address.broker_id, _now_ms()
            if address.is_fenced:
                broker = await describe_if_stalled(admin, broker_id)
            else:
                broker = await self._seen(f"broker {broker_id}", admin.describe_broker(broker_id))
            if broker is None:
                return None
            return Answered(broker=broker, asked_at_ms=asked_at_ms, answered_at_ms=_now_ms())

        answers = await _each(cluster.brokers, ask)
        return {each.broker.broker_id: each for each in answers if each is not None}

    async def _settings(self, topics: Sequence[TopicDescription]) -> dict[str, dict[str, str]]:
        names = [each.name for each in topics if not each.is_internal][:TOPICS_PER_REQUEST_MAX]
        if not names:
            return {}
        described = await self._seen(
            "settings of topics",
            self._admin.describe_configs(map(ConfigResource.topic, names), keys=_SETTINGS),
        )
        return {
            resource.name: {entry.key: entry.value for entry in entries}
            for resource, entries in (described or {}).items()
        }

    async def _broker_settings(self, broker_id: int) -> dict[str, str]:
        resource = ConfigResource.broker(broker_id)
        described = await self._seen(
            f"settings of broker {broker_id}", self._admin.describe_configs([resource])
        )
        return {entry.key: entry.value for entry in (described or {}).get(resource, ())}

    async def _unmatchable(self) -> Unmatchable:
        users = await known_users(self._admin) or ()
        quotas = await self._admin.list_quotas()
        try:
            rules = [acl for acl in await self._admin.list_acls() if rule_problem(acl, users)]
        except SecurityDisabledError:
            rules = []
        denying = sum(acl.permission is Permission.DENY for acl in rules)
        return Unmatchable(
            allowing_rules=len(rules) - denying,
            denying_rules=denying,
            quotas=sum(quota_problem(entity, users) is not None for entity in quotas),
        )

    async def _groups(self) -> list[GroupDescription]:
        listed = await self._seen("groups", self._admin.list_groups()) or []
        listed.sort(key=lambda each: each.state == "Empty")
        names = [each.group_id for each in listed if each.state != "Dead"]
        self._leave_out("groups", len(names))
        found = await _each(
            names[:DESCRIBED_MAX],
            lambda name: self._seen(f"group {name}", self._admin.describe_group(name)),
        )
        return [each for each in found if each is not None]

    async def _rebalancing(self, groups: Sequence[GroupDescription]) -> dict[str, int]:
        """Look again at groups that were rebalancing; return those that still are."""
        first = {each.group_id: each for each in groups if each.state in _REBALANCING}
        if not first:
            return {}
        await asyncio.sleep(GROUP_WATCH_S)
        again = await _each(
            list(first),
            lambda name: self._seen(f"group {name}", self._admin.describe_group(name)),
        )
        return {
            each.group_id: int(GROUP_WATCH_S * 1000)
            for each in again
            if each is not None
            and each.state in _REBALANCING
            and each.epoch == first[each.group_id].epoch
        }

    async def _backlogs(
        self, groups: Sequence[GroupDescription], topics: Sequence[TopicDescription]
    ) -> dict[str, Backlog]:
        """Find groups with old records before them, and watch whether their members commit."""
        led = {
            TopicPartition(topic.name, part.partition)
            for topic in topics
            for part in topic.partitions
            if part.leader != NO_BROKER
        }

        async def look(some: Sequence[GroupDescription]) -> dict[str, dict[TopicPartition, _Old]]:
            found = await _each(
                some, lambda one: self._seen(f"lag of group {one.group_id}", self._old(one, led))
            )
            return {one.group_id: old for one, old in zip(some, found, strict=True) if old}

        first = await look(groups)
        watched = [each for each in groups if each.members and each.group_id in first]
        if watched:
            await asyncio.sleep(GROUP_WATCH_S)
        again = await look(watched)
        return {
            name: Backlog(
                age_ms=_now_ms() - min(each.written_ms for each in old.values()),
                partitions=tuple(old),
                unmoved=tuple(each for each in old if again.get(name, {}).get(each) == old[each]),
                watched_ms=int(GROUP_WATCH_S * 1000) if name in again else 0,
            )
            for name, old in first.items()
        }

    async def _old(
        self, group: GroupDescription, led: set[TopicPartition]
    ) -> dict[TopicPartition, _Old]:
        """Return where the next record of a group is old: in what it reads, or used to read."""
        committed = await self._admin.group_offsets(group.group_id)
        assigned = {each for member in group.members for each in member.assignment}
        offsets = {
            each: max(0, at.offset) if (at := committed.get(each)) else 0
            for each in sorted(led.intersection(assigned if group.members else committed))
        }
        written = await self._admin.times_written(offsets) if offsets else {}
        return {
            each: _Old(offset, at_ms)
            for each, offset in offsets.items()
            if (at_ms := written.get(each)) is not None
            and 0 <= at_ms < _now_ms() - BACKLOG_AGE_MAX_MS
        }

    async def _transactions(self) -> list[TransactionDescription]:
        listed = await self._seen("transactions", self._admin.list_transactions(states=_OPEN)) or []
        names = [each.transactional_id for each in listed]
        self._leave_out("open transactions", len(names))
        found = await _each(
            names[:DESCRIBED_MAX],
            lambda name: self._seen(f"transaction {name}", self._admin.describe_transaction(name)),
        )
        return [each for each in found if each is not None]

    def _leave_out(self, what: str, count: int) -> None:
        if count > DESCRIBED_MAX:
            self._unseen.append(f"{count - DESCRIBED_MAX:,} of {count:,} {what}: too many to ask")


async def _each(items: Sequence[Item], ask: Callable[[Item], Awaitable[T]]) -> list[T]:
    """Ask for every item, for some at the same time."""
    places = asyncio.Semaphore(AT_ONCE)

    async def one(item: Item) -> T:
        async with places:
            return await ask(item)

    return list(await asyncio.gather(*map(one, items)))


def _endpoints(
    cluster: ClusterDescription, answers: dict[int, Answered]
) -> list[tuple[int, str, Address]]:
    """Return the addresses that clients are told, with their brokers and listeners."""
    found = []
    for broker in cluster.brokers:
        answer = answers.get(broker.broker_id)
        if broker.is_fenced:
            continue
        found.append((broker.broker_id, GRPC, broker.address))
        for listener in () if answer is None else answer.broker.kafka_listeners:
            # A client that came by another address of the machine goes on with that.
            host = broker.address.host if listener.any_address else listener.host
            found.append((broker.broker_id, listener.name, Address(host, listener.port)))
    return found


async def _try_all(endpoints: Sequence[tuple[int, str, Address]]) -> tuple[Endpoint, ...]:
    async def attempt(endpoint: tuple[int, str, Address]) -> Endpoint:
        broker_id, listener, address = endpoint
        return Endpoint(
            broker_id=broker_id,
            listener=listener,
            address=address,
            failure=await why_unreachable(address),
        )

    return tuple(await _each(endpoints, attempt))


async def why_unreachable(address: Address) -> str:
    """Connect and hang up; return why that cannot be done, empty if it can."""
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            _, writer = await asyncio.open_connection(address.host, address.port)
    except TimeoutError:
        return "no answer"
    except OSError as error:
        return error.strerror or str(error)
    writer.close()
    return ""


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
