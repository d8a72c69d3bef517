"""What a partition's archive had at one moment, which judges repairs and restores.

==========================  ======================================================================
``OnlyLostChunksAreLost``   a record is reported as lost only if its chunk was lost, damaged or
                            denied; as undecidable only if another chunk of its partition was
``LossIsNamed``             every other record can be read
``NothingIsRevived``        no deleted record or topic returns
``NoWrongUploadIsAdopted``  an offset keeps its record, whatever else was uploaded for it
==========================  ======================================================================
"""

from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct

from ottla.common.record.batch import RecordBatch
from ottla.model.ids import Offset, TopicPartition
from ottla.storage.chunks.names import UNDECIDED
from simulation.machines.store import SimulatedStore
from simulation.workloads.clients.values import values_of
from simulation.world import Violation


def data_of(batches: Iterable[RecordBatch]) -> dict[Offset, bytes]:
    """Return the values of batches, without transaction markers."""
    return dict(
        each for batch in batches if not batch.header.is_control for each in values_of(batch)
    )


class ArchivedRecords(Struct, frozen=True, kw_only=True):
    """See the module. Its methods raise :exc:`Violation`."""

    partition: TopicPartition
    offsets: range
    """Those that were not deleted."""
    values: Mapping[Offset, bytes]
    chunks: Mapping[str, range]
    """By their names in the store, including placeholders."""
    harmed: Sequence[range]
    """The offsets of all chunks that were harmed so far, even if they are repaired."""

    def within(self, offsets: range) -> list[Offset]:
        """Return those of ``offsets`` that have a record."""
        return [each for each in self.values if each in offsets and each in self.offsets]

    def check_loss(self, name: str, offsets: range, store: SimulatedStore) -> None:
        """Check a report that the records of a chunk or placeholder are lost."""
        lost = [*self.harmed, *(its for it, its in self.chunks.items() if not store.is_intact(it))]
        intact = [each for each in self.within(offsets) if not any(each in its for its in lost)]
        if intact and not (lost and name.endswith(UNDECIDED)):
            what = f"{name} of {self.partition} stands for {intact}; the lost chunks had {lost}"
            raise Violation("OnlyLostChunksAreLost", what)

    def check_found(
        self, found: Mapping[Offset, bytes], offsets: range, named: Sequence[range] = ()
    ) -> None:
        """Check the records that were read at ``offsets``; ``named`` were reported as lost."""
        for offset, value in found.items():
            if offset in self.offsets and value != (wanted := self.values.get(offset)):
                what = f"{self.partition} has {value!r} at {offset}, and had {wanted!r}"
                raise Violation("NoWrongUploadIsAdopted", what)
        missing = (each for each in self.within(offsets) if each not in found)
        if unnamed := [each for each in missing if not any(each in its for its in named)]:
            what = f"{self.partition} lacks {unnamed}, and only {named} are reported"
            raise Violation("LossIsNamed", what)

    def check_start(self, start_offset: int) -> None:
        """Check the first offset that can be read."""
        if start_offset < self.offsets.start:
            what = f"{self.partition} starts at {start_offset}, and started at {self.offsets.start}"
            raise Violation("NothingIsRevived", what)
