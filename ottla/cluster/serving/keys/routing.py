"""Takes requests by key to the leaders, on the links and with the retries of subscriptions.

Every attempt names the leadership in this broker's current metadata. All attempts of an append
carry the same batch, with its publisher and number, so a leader appends it at most once.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final, cast

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.keys import KeyLeader, KeyPartition
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.serving.subscribe import calls
from ottla.cluster.serving.subscribe.peers import Peers, timed
from ottla.cluster.serving.subscribe.relay import Handlers
from ottla.common.record.records import Record
from ottla.common.runtime.scheduler import Work, scheduled
from ottla.model.errors import (
    BrokerNotAvailableError,
    ConflictError,
    OttlaError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import TopicImage
from ottla.model.keys import AppendAttempts, conflict

LAST_WORD_MS: Final = 500
"""A leader's response is awaited this long after its timeout, because it names the cause."""


class LeaderCalls:
    """Serves calls with this broker's partitions. It is also the broker's link to itself."""

    has_ended: Final = False

    def __init__(self, leader: Callable[[], KeyLeader]) -> None:
        """``leader`` is not called before the first request."""
        self._leader = leader
        self._methods: Handlers = {
            calls.GetKeys: self._get,
            calls.AwaitKeys: self._wait,
            calls.GetHistory: self._history,
            calls.ListKeys: self._list,
            calls.AppendIf: self._append,
        }
        self.for_other_brokers: Final[Handlers] = dict.fromkeys(self._methods, self._scheduled)

    async def call[T](self, call: calls.Call[T]) -> T:
        """See :class:`~ottla.cluster.serving.subscribe.calls.Link`."""
        return cast("T", await self._methods[type(call)](call))

    def _scheduled(self, call: calls.Call[object]) -> Awaitable[object]:
        work = Work.WRITE if isinstance(call, calls.AppendIf) else Work.READ
        return scheduled(self.call(call), work)

    async def _get(self, call: calls.GetKeys) -> calls.KeyRecords:
        return _reply(await self._leader().get(call.at, call.keys, max_bytes=call.max_bytes))

    async def _wait(self, call: calls.AwaitKeys) -> calls.KeyRecords:
        after = dict(zip(call.keys, call.offsets, strict=True))
        return _reply(
            await self._leader().wait(
                call.at, after, wait_ms=call.wait_ms, max_bytes=call.max_bytes
            )
        )

    async def _history(self, call: calls.GetHistory) -> calls.KeyRecords:
        page, has_more = await self._leader().history(
            call.at, call.wanted, max_bytes=call.max_bytes
        )
        return calls.KeyRecords(tuple(page), has_more=has_more)

    async def _list(self, call: calls.ListKeys) -> calls.ListedKeys:
        keys, end = await self._leader().list_keys(
            call.at, call.start, limit=call.limit, max_bytes=call.max_bytes, work_ms=call.work_ms
        )
        return calls.ListedKeys(tuple(keys), end)

    async def _append(self, call: calls.AppendIf) -> calls.AppendOutcome:
        conditions = dict(zip(call.keys, call.offsets, strict=True))
        try:
            return calls.AppendOutcome(
                *await self._leader().append(call.at, call.batch, conditions)
            )
        except ConflictError as error:
            return calls.AppendOutcome(error.offset, conflicting_key=error.key)


def _reply(found: Mapping[bytes, Record | None]) -> calls.KeyRecords:
    absent = tuple(key for key, record in found.items() if record is None)
    return calls.KeyRecords(tuple(filter(None, found.values())), absent)


class KeyRouter:
    """Calls the leaders of partitions until a deadline."""

    def __init__(
        self, broker_id: BrokerId, metadata: MetadataCache, peers: Peers, local: calls.Link
    ) -> None:
        self._broker_id = broker_id
        self._metadata = metadata
        self._peers = peers
        self._local = local

    async def call[T](
        self,
        topic: TopicImage,
        partition: int,
        make: Callable[[KeyPartition], calls.Call[T]],
        deadline: Deadline,
        attempts: AppendAttempts | None = None,
    ) -> T:
        """Return the reply, or raise the last error. ``make`` returns the call of an attempt."""
        name = TopicPartition(topic.name, partition)

        def is_deleted() -> bool:
            return topic.topic_id not in self._metadata.image.topic_names

        async def attempt() -> T:
            if is_deleted():
                raise UnknownTopicOrPartitionError(f"topic {topic.name!r} was deleted")
            leader = self._peers.leader_of(name)
            link = self._local if leader == self._broker_id else self._peers.link_to(leader)
            epoch = self._metadata.image.topics[topic.name].partitions[partition].leader_epoch
            timeout_ms = max(1, min(deadline.left_ms, calls.CALL_TIMEOUT_MS))
            call = make(KeyPartition(name, topic.topic_id, epoch, timeout_ms))
            try:
                if link is self._local:  # It keeps its own deadline.
                    return await link.call(call)
                return await timed(link, call, timeout_ms + LAST_WORD_MS)
            except OttlaError as error:
                if is_lost := isinstance(error, BrokerNotAvailableError):
                    error.args = (
                        f"broker {leader}, the leader of {name}, is unavailable: {error}",
                    )
                if attempts is not None:
                    attempts.failed(error, is_lost=is_lost)
                raise

        return await self._peers.retried(
            attempt,
            "a leader",
            is_final=lambda error: isinstance(error, UnknownTopicOrPartitionError) and is_deleted(),
            deadline=deadline,
        )

    async def append(
        self,
        topic: TopicImage,
        partition: int,
        batch: bytes,
        conditions: Mapping[bytes, int],
        deadline: Deadline,
    ) -> calls.AppendOutcome:
        """Return where the batch is committed; raises as ``KeysService.append``."""
        attempts = AppendAttempts(conditions)

        def make(at: KeyPartition) -> calls.AppendIf:
            return calls.AppendIf(at, batch, tuple(conditions), tuple(conditions.values()))

        try:
            reply = await self.call(topic, partition, make, deadline, attempts)
        except OttlaError as error:
            raise attempts.outcome(error) from None
        if reply.conflicting_key is not None:
            raise attempts.outcome(conflict(reply.conflicting_key, reply.offset, conditions))
        return reply
