"""Calls the leaders of partitions for a backup or a restore."""

import math
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final

from ottla.client.addresses import Address
from ottla.client.admin.admin import Admin
from ottla.client.admin.session import Method, session_of
from ottla.client.backoff import Retries
from ottla.client.metadata import UNKNOWN_TOPIC_WAIT_MS
from ottla.client.offset_lookup import EARLIEST, FirstFrom, Question, question_message
from ottla.client.routing import ask_leaders, no_leader
from ottla.common.runtime.bounded_map import finish_all
from ottla.model.errors import (
    BrokerNotAvailableError,
    OttlaError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.tools.backup.errors import BackupError
from ottla.v1.log_pb2 import ListOffsetsRequest, ListOffsetsResponse

COUNT_REQUESTS_MAX: Final = 10_000
"""A leader continues a count for a quarter of a second per request, so this is 40 minutes."""

PARTITIONS_AT_ONCE: Final = 4
"""Partitions that are copied concurrently. Each holds a few responses or chunks in memory."""


_Request = ListOffsetsRequest.Partition
_Response = ListOffsetsResponse.Partition


class Leaders:
    """The leaders of the partitions of one cluster."""

    def __init__(self, admin: Admin) -> None:
        self.session: Final = session_of(admin)
        self._admin = admin
        self._by_topic: dict[str, Sequence[int]] = {}
        self._topic_ids: dict[str, TopicId] = {}

    def learn(self, image: ClusterImage) -> None:
        """Use the leaders of ``image`` until a retry looks up others.

        Its topics are not new to their leaders, so no call waits for one that is unknown.
        """
        self._topic_ids = {name: topic.topic_id for name, topic in image.topics.items()}
        self._by_topic = {
            name: [each.leader for each in topic.partitions] for name, topic in image.topics.items()
        }

    # --- One attempt, at the known leaders ---

    async def call_brokers[T, R](
        self, broker_ids: Collection[int], method: Method[T, R], request: T
    ) -> list[R]:
        """Send one request to several brokers."""
        if not self.session.metadata.snapshot.brokers.keys() >= set(broker_ids):
            await self.session.metadata.renew()
        addresses = self.session.metadata.snapshot.brokers
        if missing := [each for each in broker_ids if each not in addresses]:
            raise BrokerNotAvailableError(f"broker {missing[0]} does not serve; start it")
        return await finish_all(
            self.session.call_at(addresses[b], method, request) for b in broker_ids
        )

    async def offsets(
        self,
        partitions: Collection[TopicPartition],
        question: Question,
        *,
        omits_unknown: bool = False,
    ) -> dict[TopicPartition, int]:
        """Return one position in each partition."""
        requests = {each: question_message(each, question) for each in partitions}
        found = await self._list(requests, omits_unknown=omits_unknown)
        return {each: response.offset for each, response in found.items()}

    async def count(
        self, ranges: Mapping[TopicPartition, range], *, omits_unknown: bool = False
    ) -> dict[TopicPartition, int]:
        """Count records exactly: also aborted ones, but no markers."""
        counts = {each: 0 for each, offsets in ranges.items() if not offsets}
        left = {each: _count_request(each, offsets) for each, offsets in ranges.items() if offsets}
        for _ in range(COUNT_REQUESTS_MAX):
            found = await self._list(left, omits_unknown=omits_unknown)
            counts |= {each: response.records for each, response in found.items()}
            left = {each: left[each] for each, response in found.items() if response.is_upper_bound}
            if not left:
                return counts
        raise BackupError(f"counting the records of {min(left)} does not finish; check its disk")

    async def uncompacted_bytes(self, partition: TopicPartition, offsets: range) -> int | None:
        """Return the size of the batches at ``offsets``, unless the log is or was compacted."""
        request = _count_request(partition, offsets)
        request.measure_bytes = True
        found = (await self._list({partition: request}))[partition]
        return found.uncompacted_bytes if found.HasField("uncompacted_bytes") else None

    async def is_untouched(self, partition: TopicPartition, offsets: range, epoch: int) -> bool:
        """Whether a leader still has this epoch, and has not compacted any of ``offsets`` in it."""
        request = _count_request(partition, offsets[-1:])
        request.measure_bytes = True
        found = (await self._list({partition: request}))[partition]
        is_known = found.HasField("rewritten_end") and found.leader_epoch == epoch
        return is_known and found.rewritten_end <= offsets.start

    async def explain_unknown(self, topic: str) -> None:
        """Raise the error that names a missing right, without which a topic looks missing."""
        await self._admin.describe_topics([topic])

    async def _list(
        self, requests: Mapping[TopicPartition, _Request], *, omits_unknown: bool = False
    ) -> dict[TopicPartition, _Response]:
        async def ask(address: Address, some: Sequence[TopicPartition]) -> Sequence[_Response]:
            request = ListOffsetsRequest(partitions=[requests[each] for each in some])
            response = await self.session.call_at(address, lambda b: b.log.ListOffsets, request)
            return response.partitions

        leaders = {each: await self._address(each) for each in requests}
        found, errors = await ask_leaders(leaders, ask)
        unknown = {p for p, why in errors.items() if isinstance(why, UnknownTopicOrPartitionError)}
        if failed := errors.keys() - (unknown if omits_unknown else ()):
            first = min(failed)
            if first in unknown and first.topic not in self._topic_ids:
                await self.explain_unknown(first.topic)
            raise errors[first]
        return found

    # --- With retries, through changes of leadership ---

    async def log_start(self, partition: TopicPartition) -> int:
        """Return where a log begins."""
        found = await self.call(partition, lambda _: self.offsets([partition], EARLIEST))
        return found[partition]

    async def call[T](
        self, partition: TopicPartition, call: Callable[[Address], Awaitable[T]]
    ) -> T:
        """Run ``call`` with the leader's address; retry until the client's request timeout."""
        retries = Retries(
            self.session.connections,
            self.session.settings.request_timeout_ms,
            from_first_failure=True,
            patience_ms=partial(_patience_ms, is_learned=partition.topic in self._topic_ids),
        )
        while True:
            try:
                return await call(await self._address(partition))
            except OttlaError as error:
                await retries.wait_or_raise(error)
            self._by_topic.pop(partition.topic, None)
            await self.session.metadata.renew()

    async def _address(self, partition: TopicPartition) -> Address:
        leaders = self._by_topic.get(partition.topic)
        if leaders is None:
            (topic,) = await self._admin.describe_topics([partition.topic])
            if topic.name in self._topic_ids and topic.topic_id != self._topic_ids[topic.name]:
                raise UnknownTopicOrPartitionError(f"{partition} was deleted and created again")
            leaders = self._by_topic[topic.name] = [each.leader for each in topic.partitions]
        if partition.partition >= len(leaders):
            raise UnknownTopicOrPartitionError(f"{partition} does not exist")
        address = self.session.metadata.snapshot.brokers.get(leaders[partition.partition])
        if address is None:
            raise no_leader(partition)
        return address


def _patience_ms(error: OttlaError, *, is_learned: bool) -> float:
    """Unlike a reader, a backup waits for a failed disk or archive until the request timeout."""
    if not isinstance(error, UnknownTopicOrPartitionError):
        return math.inf
    return 0 if is_learned else UNKNOWN_TOPIC_WAIT_MS


def _count_request(partition: TopicPartition, offsets: range) -> _Request:
    request = question_message(partition, FirstFrom(offsets.start))
    request.count_until, request.count_aborted, request.count_exactly = offsets.stop, True, True
    return request
