"""The records of ``__transaction_state``: the transaction coordinator's stored state.

One kind of record for each transactional id, with its producer and its transaction; a tombstone
when the id is forgotten. Kafka's ``transaction-coordinator/src/main/resources/common/message``
defines the layouts. How keys and values begin is in :mod:`ottla.common.wire.group_records`.
"""

from dataclasses import dataclass, field
from struct import Struct
from typing import ClassVar, Final

from ottla.common.wire.codec import read_message
from ottla.common.wire.group_records import RecordKey, RecordValue
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.schema import Buffer, Field, Message

_PREFIX: Final = Struct(">h")


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class TransactionLogKey(RecordKey):
    """A transactional id."""

    RECORD_TYPE: ClassVar[int] = 0
    FIELDS: ClassVar[tuple[Field, ...]] = (Field("transactional_id", "string", "0+"),)
    transactional_id: str = ""


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class TransactionPartitions(Message):
    """Inside :class:`TransactionLogValue`."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("topic", "string", "0+"),
        Field("partition_ids", "int32", "0+", array=True),
    )
    topic: str = ""
    partition_ids: list[int] = field(default_factory=list)


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class TransactionLogValue(RecordValue):
    """The producer of a transactional id, and its transaction."""

    VERSIONS: ClassVar[str] = "0-1"
    FLEXIBLE: ClassVar[str] = "1+"
    VERSION_WRITTEN: ClassVar[int] = 1
    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("producer_id", "int64", "0+"),
        Field("previous_producer_id", "int64", "1+", tag=0, tagged="1+"),
        Field("next_producer_id", "int64", "1+", tag=1, tagged="1+"),
        Field("producer_epoch", "int16", "0+"),
        Field("transaction_timeout_ms", "int32", "0+"),
        Field("transaction_status", "int8", "0+"),
        Field("transaction_partitions", TransactionPartitions, "0+", nullable="0+", array=True),
        Field("transaction_last_update_timestamp_ms", "int64", "0+"),
        Field("transaction_start_timestamp_ms", "int64", "0+"),
        Field("client_transaction_version", "int16", "1+", tag=2, tagged="1+"),
    )
    producer_id: int = 0
    previous_producer_id: int = -1
    next_producer_id: int = -1
    producer_epoch: int = 0
    transaction_timeout_ms: int = 0
    transaction_status: int = 0
    transaction_partitions: list[TransactionPartitions] | None = field(default_factory=list)
    transaction_last_update_timestamp_ms: int = 0
    transaction_start_timestamp_ms: int = 0
    client_transaction_version: int = 0


def read_transaction_key(content: Buffer) -> str | None:
    """Return the transactional id that a record is about; ``None``: it is about something else.

    Raises :exc:`MalformedError`: the bytes are no such key.
    """
    if len(content) < _PREFIX.size:
        raise MalformedError(
            f"a record key of {len(content)} bytes is too short to contain its type"
        )
    if _PREFIX.unpack_from(content)[0] != TransactionLogKey.RECORD_TYPE:
        return None
    key = read_message(TransactionLogKey, 0, memoryview(content)[_PREFIX.size :])
    return key.transactional_id
