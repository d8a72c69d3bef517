"""Writes a table to a topic. All rows are encoded before the first is sent."""

from collections.abc import Collection, Iterable, Iterator
from contextlib import nullcontext, suppress
from tempfile import SpooledTemporaryFile
from typing import Any, Final, NamedTuple, Unpack

import pyarrow as pa
import pyarrow.compute as pc

from ottla.client import blocking
from ottla.client.admin.session import AdminSession
from ottla.client.contracts import ContractCalls
from ottla.client.errors import RecordsFailedError
from ottla.client.loop_thread import call_once
from ottla.client.schemas.json_encoding import JsonEncoder, json_encoder
from ottla.client.schemas.reading import registry_of
from ottla.client.schemas.topic_schemas import TopicSchemas
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    ProducerOptions,
    ProducerSettings,
    read_settings,
)
from ottla.common.record import tabular
from ottla.common.schemas.model import SchemaType
from ottla.model.errors import InvalidConfigError, OttlaError, TransactionAbortableError
from ottla.model.limits import MIB
from ottla.model.wording import counted
from ottla.tables.json_rows import UnwritableValueError
from ottla.tables.retention import open_topic
from ottla.tables.row_records import Rows, headers_of, rows_in

SPOOLED_BYTES_MAX: Final = 64 * MIB
"""More encoded rows than this wait in a temporary file."""

_RECORDS: Final = pa.schema(
    {
        "key": pa.large_binary(),
        "value": pa.large_binary(),
        "timestamp_ms": pa.int64(),
        "types": pa.dictionary(pa.int32(), pa.binary()),
    }
)
_OWN_ENCODING: Final = ("key_serializer", "value_serializer", "key_schema", "value_schema")


class _Encoders(NamedTuple):
    keys: JsonEncoder | None = None
    values: JsonEncoder | None = None
    integers: Collection[str] = ()
    """The integer fields of a JSON Schema, whose codec would pass ``5.0`` on as it is written."""


class IncompleteWriteError(OttlaError):
    """Sending has failed. Rows that were not acknowledged may be in the topic too."""

    name = "INCOMPLETE_WRITE"

    def __init__(self, message: str, rows_written: int = 0) -> None:
        super().__init__(message)
        self.rows_written = rows_written
        """How many rows were acknowledged. They need not be the first ones."""


def write(
    topic: str,
    data: Any,
    *,
    key: str | None = None,
    timestamp: str | None = None,
    schema: bool | None = None,
    message: str | None = None,
    nan_as_null: bool = False,
    bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
    **options: Unpack[ProducerOptions],
) -> int:
    """Write each row as a record, and return the number of rows once all are acknowledged.

    Args:
        topic: the topic to write to.
        data: a table of Arrow, pandas, Polars or DuckDB, or an iterable of such tables.
        key: the column of the keys; by default ``_key``, if there is one.
        timestamp: a column of times with a zone; by default, records get the current time. A
            record's timestamp is rounded down to milliseconds; the value keeps all digits.
        schema: whether to encode by the topic's schemas, those of the subjects ``TOPIC-value`` and
            ``TOPIC-key``; by default, if it has any. Otherwise values are JSON.
        message: the Protobuf message of the values; by default, the schema's first.
        nan_as_null: whether to write null for NaN and infinity, which JSON cannot represent.
        bootstrap_servers: ``host:port`` of the gRPC port of one or more brokers.
        **options: a producer's settings. With ``transactional_id``, all rows are written or none.

    Raises:
        UnwritableValueError: a row cannot be encoded; nothing was written.
        InvalidConfigError: the topic's retention would delete rows at once; nothing was written.
        IncompleteWriteError: sending has failed.
    """
    if own := [name for name in _OWN_ENCODING if options.get(name) is not None]:
        raise InvalidConfigError(f"write() encodes the rows itself; omit {own[0]}")
    settings = read_settings(ProducerSettings, bootstrap_servers, options)
    keys, values, integers = (
        _Encoders()
        if schema is False
        else _encoders(settings, topic, message, is_required=bool(schema or message))
    )
    rows = rows_in(
        _batches(data),
        key=key,
        timestamp=timestamp,
        has_schema=values is not None,
        nan_as_null=nan_as_null,
        integers=integers,
    )
    count, size_bytes = 0, 0
    with SpooledTemporaryFile(SPOOLED_BYTES_MAX) as spool:
        with pa.ipc.new_stream(spool, _RECORDS) as writer:
            for some in rows:
                records = _records(some, keys, values, first_row=count)
                if timestamp is not None and timestamp in tabular.RECORD_COLUMNS:
                    _check_milliseconds(some.times, timestamp)
                writer.write_batch(records)
                count += records.num_rows
                size_bytes += records["key"].nbytes + records["value"].nbytes
        spool.seek(0)
        with blocking.Producer(settings.bootstrap_servers, **options) as producer:
            open_topic(settings, topic, producer.partitions_for, size_bytes)
            is_atomic = settings.transactional_id is not None
            _send(producer, topic, pa.ipc.open_stream(spool), count, is_atomic=is_atomic)
    return count


def _batches(data: Any) -> Iterator[Any]:
    is_one = hasattr(data, "__arrow_c_stream__")
    for table in data if isinstance(data, Iterable) and not is_one else [data]:
        if not hasattr(table, "__arrow_c_stream__"):
            raise TypeError(
                f"a {type(table).__name__} is not a table; pass a DataFrame, or make a table with "
                "pyarrow.table() or pyarrow.Table.from_pylist()"
            )
        # A stream that is written in Python would raise its errors as Arrow's.
        is_native = isinstance(table, pa.RecordBatchReader)
        yield from table if is_native else pa.RecordBatchReader.from_stream(table)


def _encoders(
    settings: ProducerSettings, topic: str, message: str | None, *, is_required: bool
) -> _Encoders:
    async def load() -> _Encoders:
        session = await AdminSession.start(settings)
        try:
            calls = ContractCalls(session.connections, session.metadata, settings)
            registry, is_external = registry_of(settings), settings.schema_registry is not None
            schemas = TopicSchemas(calls, lambda: registry, is_external=is_external)
            of_values = await (schemas.required if is_required else schemas.implied)(topic, "value")
            of_keys = await schemas.implied(topic, "key")
        finally:
            await session.stop()
        keys = await json_encoder(of_keys, "key") if of_keys else None
        values = await json_encoder(of_values, "value", message) if of_values else None
        if values is None or values.codec.type is not SchemaType.JSON:
            return _Encoders(keys, values)
        from ottla.tables.json_schemas import DescribedJson  # noqa: PLC0415 -- large, and rare

        fields = DescribedJson([values.schema.resolved], is_typed=True).kind
        return _Encoders(keys, values, {each.name for each in fields if each.type == pa.int64()})

    return call_once(load())


def _records(
    rows: Rows, keys: JsonEncoder | None, values: JsonEncoder | None, *, first_row: int
) -> Any:
    times = pa.nulls(len(rows.values), pa.int64())
    if rows.times is not None:
        if not getattr(rows.times.type, "tz", None) or rows.times.null_count:
            raise UnwritableValueError(
                f"the timestamps have the type {rows.times.type} and {rows.times.null_count} "
                "nulls; specify a column with a time zone and without nulls"
            )
        times = rows.times.cast(pa.timestamp("ms", "UTC"), safe=False).cast(pa.int64())
        if pc.min(times).as_py() < 0:
            raise UnwritableValueError("a timestamp is before 1970; leave it in the value only")
    columns = [_encoded(rows.keys, keys, first_row), _encoded(rows.values, values, first_row)]
    types = pa.repeat(pa.scalar(rows.types, pa.binary()), len(times)).dictionary_encode()
    return pa.record_batch([*columns, times, types], schema=_RECORDS)


def _check_milliseconds(times: Any, name: str) -> None:
    """Check a column that is left out of the value, so that no other place keeps its digits."""
    try:
        times.cast(pa.timestamp("ms", "UTC"))
    except pa.ArrowInvalid:
        raise UnwritableValueError(
            f"column {name!r} has fractions of a millisecond, which a record's timestamp cannot "
            "store; round it first, or rename it so that the value keeps it"
        ) from None


def _encoded(texts: Any, encoder: JsonEncoder | None, first_row: int) -> Any:
    if encoder is None:
        return texts
    encoded: list[bytes | None] = []
    try:
        for text in texts.to_pylist():
            encoded.append(None if text is None else encoder.encode(text))  # noqa: PERF401
    except ValueError as error:
        raise UnwritableValueError(
            f"row {first_row + len(encoded):,} (counted from 0) {error}; nothing was written"
        ) from None
    return pa.array(encoded, pa.large_binary())


def _send(
    producer: blocking.Producer, topic: str, batches: Iterable[Any], count: int, *, is_atomic: bool
) -> None:
    def written() -> int:
        return 0 if is_atomic else producer.statistics().records_acknowledged

    try:
        with producer.transaction() if is_atomic else nullcontext():
            try:
                for batch in batches:
                    declared = headers_of(batch["types"][0].as_py())
                    columns = batch.drop_columns("types").to_pydict().values()
                    for key, value, time_ms in zip(*columns, strict=True):
                        headers = () if value is None else declared
                        producer.send(topic, value, key=key, headers=headers, timestamp_ms=time_ms)
                    if producer.statistics().records_failed:
                        break
            finally:
                with suppress(RecordsFailedError, TransactionAbortableError):
                    producer.flush()
            if (error := producer.statistics().last_error) is not None:
                raise error
    except OttlaError as error:
        raise IncompleteWriteError(
            f"{written():,} of {counted(count, 'row')} were written to {topic}: {error}", written()
        ) from error
    except KeyboardInterrupt as interrupt:
        interrupt.add_note(f"{written():,} of {counted(count, 'row')} were written to {topic}")
        raise
