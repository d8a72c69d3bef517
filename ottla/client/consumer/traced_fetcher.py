"""The fetcher of a consumer with tracing. It is a separate class so that others pay nothing."""

from collections.abc import Callable

from ottla.client.connections import Connections
from ottla.client.consumer.fetcher import Fetcher
from ottla.client.consumer.record import ConsumerRecord
from ottla.client.metadata import MetadataCache
from ottla.client.offset_lookup import OffsetLookup
from ottla.client.settings import ConsumerSettings
from ottla.model.ids import TopicPartition


class TracedFetcher(Fetcher):
    """Calls ``received`` with each record that is taken."""

    def __init__(
        self,
        connections: Connections,
        metadata: MetadataCache,
        settings: ConsumerSettings,
        lookup: OffsetLookup,
        received: Callable[[ConsumerRecord], None],
    ) -> None:
        super().__init__(connections, metadata, settings, lookup)
        self._report_received = received

    def take(
        self, records_max: int, *, partitions_max: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        taken = super().take(records_max, partitions_max=partitions_max)
        for records in taken.values():
            for record in records:
                self._report_received(record)
        return taken

    def take_one(self) -> ConsumerRecord | None:
        record = super().take_one()
        if record is not None:
            self._report_received(record)
        return record
