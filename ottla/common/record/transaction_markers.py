"""Transaction markers: the one record of a control batch, which says how a transaction ended.

    key    int16 version, int16 type (0 abort, 1 commit)
    value  int16 version, int32 epoch of the transaction coordinator

The batch names the producer. Only brokers write such batches, and consumers do not see them.
"""

from struct import Struct
from typing import Final, NamedTuple

from ottla.common.record.batch import CONTROL_BIT, RecordBatch, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.reader import iterate_records
from ottla.model.errors import InvalidRecordError
from ottla.model.replacing import replace

_KEY: Final = Struct(">hh")
_VALUE: Final = Struct(">hi")
_VERSION: Final = 0
_ABORT: Final = 0
_COMMIT: Final = 1


class MarkerRecord(NamedTuple):
    """How a transaction coordinator ended a transaction."""

    aborted: bool
    coordinator_epoch: int


def read_marker(batch: RecordBatch) -> MarkerRecord:
    """Read the record of a control batch.

    Raises:
        InvalidRecordError: it is not a transaction marker.
        CorruptMessageError: the batch claims to be compressed and cannot be decompressed.
    """
    record = next(iterate_records(batch), None)
    key = b"" if record is None or record.key is None else record.key
    value = b"" if record is None or record.value is None else record.value
    if len(key) < _KEY.size or len(value) < _VALUE.size:
        raise InvalidRecordError(
            f"the control batch at offset {batch.header.base_offset} has a key of {len(key)} bytes "
            f"and a value of {len(value)}; a transaction marker has {_KEY.size} and {_VALUE.size}"
        )
    _, marker_type = _KEY.unpack_from(key)
    _, coordinator_epoch = _VALUE.unpack_from(value)
    return MarkerRecord(marker_type == _ABORT, coordinator_epoch)


def marker_batch(
    marker: MarkerRecord, *, producer_id: int, producer_epoch: int, timestamp_ms: int
) -> RecordBatch:
    """Make the control batch that ends a producer's transaction."""
    builder = BatchBuilder(
        producer_id=producer_id, producer_epoch=producer_epoch, is_transactional=True
    )
    builder.append(
        key=_KEY.pack(_VERSION, _ABORT if marker.aborted else _COMMIT),
        value=_VALUE.pack(_VERSION, marker.coordinator_epoch),
        timestamp_ms=timestamp_ms,
    )
    batch = RecordBatch.at(builder.build())
    header = replace(batch.header, attributes=batch.header.attributes | CONTROL_BIT)
    return with_header(header, batch.records)
