"""A subscription without a group. Its position is its whole state, so any broker can resume it.

An unclean election ends the subscription, and the next one verifies the position with the leader.

Subscriptions that take the same records and reach the same position get one delivery, which is
encoded once. Each has passed its own checks of rights and quotas by then.
"""

from collections.abc import Sequence

from ottla.cluster.api.subscribe import (
    Acknowledgements,
    DeliveredRecords,
    Delivery,
    FromOffsets,
    Start,
    SubscribeRequest,
)
from ottla.cluster.serving.subscribe.calls import FindOffset
from ottla.cluster.serving.subscribe.options import outcomes_by_subscription
from ottla.cluster.serving.subscribe.reader import TopicReader
from ottla.cluster.serving.subscribe.subscription import BaseSubscription, Shared
from ottla.common.record.subscription_ids import (
    EARLIEST_OFFSET,
    PlainPosition,
    decode_position,
    encode_epochs,
    join_offsets,
    topic_tag_of,
)
from ottla.common.record.varint import encode
from ottla.model.errors import InvalidRequestError, OffsetOutOfRangeError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.image import TopicImage
from ottla.model.topic_names import no_partition_error


class PlainSubscription(BaseSubscription):
    """Reads all partitions."""

    def __init__(self, shared: Shared, request: SubscribeRequest, topic: TopicImage) -> None:
        super().__init__(shared, request, topic)
        self._reader = TopicReader(
            shared.feeds, self, topic.name, topic.topic_id, committed=not request.read_uncommitted
        )
        self._tag = topic_tag_of(topic.topic_id)
        self._varints: list[bytes] = []
        """The next offset of each partition; empty until the start is known."""
        self._epochs = b""
        self._taken_bytes = 0

    @property
    def has_backlog(self) -> bool:
        """Whether records are known to follow its position."""
        return self._reader.has_backlog

    async def open(self) -> None:
        offsets = await self._first_offsets()
        self.check()
        self._add(offsets)
        self.topic_changed(self.topic)

    async def _first_offsets(self) -> Sequence[int]:
        start, count = self.request.start, len(self.topic.partitions)
        if self.request.position:
            position = decode_position(self.request.position)
            if position.topic_tag != self._tag:
                raise OffsetOutOfRangeError(
                    f"the position does not belong to topic {self.topic.name!r}, which may have "
                    "been recreated; subscribe without a position"
                )
            return await self._verified(position)
        if isinstance(start, FromOffsets):
            if unknown := [number for number in start.offsets if not 0 <= number < count]:
                raise no_partition_error(self.topic.name, unknown[0], count)
            return [start.offsets.get(number, EARLIEST_OFFSET) for number in range(count)]
        if start is Start.EARLIEST:
            return [EARLIEST_OFFSET] * count
        return await self._find_starts(range(count))

    async def _verified(self, position: PlainPosition) -> Sequence[int]:
        """Return the offsets, each taken back to where an unclean election truncated its log."""
        name, offsets = self.topic.name, list(position.offsets)
        epochs = enumerate(zip(position.leader_epochs, self.topic.partitions, strict=False))
        doubtful = [
            FindOffset(TopicPartition(name, number), None, read_committed=False, ended_epoch=epoch)
            for number, (epoch, partition) in epochs
            if epoch < partition.unclean_epoch
        ]
        for call, end_offset in zip(doubtful, await self._find(doubtful), strict=True):
            number = call.topic_partition.partition
            offsets[number] = min(offsets[number], end_offset)
        return offsets

    def topic_changed(self, topic: TopicImage) -> None:
        self.topic = topic
        if self._varints:
            self._add([EARLIEST_OFFSET] * (len(topic.partitions) - len(self._varints)))
            # This broker may not have seen all partitions of a position yet.
            epochs = [partition.leader_epoch for partition in topic.partitions]
            self._epochs = encode_epochs([*epochs, *[0] * (len(self._varints) - len(epochs))])

    def _add(self, offsets: Sequence[int]) -> None:
        for offset in offsets:
            self._reader.seek(len(self._varints), offset)
            self._varints.append(encode(offset))

    def moved(self, partition: int, next_offset: int) -> None:
        """See :class:`~ottla.cluster.serving.subscribe.reader.ReaderOwner`."""
        self._varints[partition] = encode(next_offset)

    def read_failed(self, partition: int, offset: int, error: OttlaError) -> None:
        """See :class:`~ottla.cluster.serving.subscribe.reader.ReaderOwner`."""
        if isinstance(error, OffsetOutOfRangeError):
            error = OffsetOutOfRangeError(
                f"offset {offset} is not in {self.topic.name}-{partition} ({error}); subscribe "
                "from another start"
            )
        self.end(error)

    def acknowledge(self, acknowledgements: Acknowledgements) -> None:
        if outcomes_by_subscription(acknowledgements):
            raise InvalidRequestError(
                "a subscription without a group takes no acknowledgements; keep the position of "
                "the last response instead, or specify a group"
            )

    def delivery(self, parts: Sequence[DeliveredRecords] = ()) -> Delivery:
        if not (parts and self._reader.has_company(parts[0].partition)):
            return Delivery(parts=parts, position=self._position())
        all_records = (part.records for part in parts)
        taken = frozenset([(each.source, each.offset_at(0), len(each)) for each in all_records])
        key = taken, b"".join(self._varints), self._epochs
        delivery = self._shared.deliveries.get(key)
        if delivery is None:
            delivery = Delivery(parts=parts, position=self._position(), encodings={})
            self._shared.deliveries.put(key, delivery, self._taken_bytes + len(delivery.position))
        return delivery

    def _position(self) -> str:
        return join_offsets(self._tag, self._varints, self._epochs)

    def _next_bytes(self) -> int:
        return self._reader.next_bytes()

    def _take(self, max_records: int, max_bytes: int) -> tuple[list[DeliveredRecords], int]:
        parts, self._taken_bytes = self._reader.take(max_records=max_records, max_bytes=max_bytes)
        return parts, self._taken_bytes

    def _let_go(self) -> None:
        self._reader.let_go()

    def _stop(self) -> None:
        self._reader.clear()
