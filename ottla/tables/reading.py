"""``read`` and ``scan``: the records of a topic as one Arrow table, or as a stream of batches."""

import json
import logging
import time
import weakref
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from datetime import UTC, datetime, timedelta
from typing import Any, Final, Self, Unpack

import pyarrow as pa

from ottla.client.settings import BOOTSTRAP_DEFAULT, SchemaOptions, SchemaSettings, read_settings
from ottla.common.config.points_in_time import (
    EPOCH,
    MILLISECOND,
    in_zone,
    timestamp_of,
    typed_moment_of,
)
from ottla.model.limits import MIB
from ottla.model.wording import as_size, counted, named
from ottla.tables.cluster import Cluster
from ottla.tables.column_types import NULL, fields_of
from ottla.tables.decoding import OnError
from ottla.tables.errors import TableError
from ottla.tables.topic import RestartError, Selection, Topic, check_types, open_topics, restarting

type Time = str | int | datetime | timedelta

TABLE_BYTES_MAX: Final = 2_048 * MIB
"""The default limit of a table in memory. Converting it to pandas takes as much again."""

_POSITION: Final = b"ottla.position"
SKIPPED: Final = b"ottla.skipped"


class ScanOptions(SchemaOptions, total=False):
    """The arguments of :func:`scan`, which :func:`read` takes too."""

    columns: Sequence[str] | None
    after: str | None
    since: Time | None
    until: Time | None
    partitions: Collection[int] | None
    offsets: range | Mapping[int, range] | None
    limit: int | None
    schema: pa.Schema | None
    latest: bool | None
    on_error: OnError
    infer_all: bool
    typed: bool
    types: Mapping[str, str] | None
    bootstrap_servers: str | Iterable[str]


class Scan:
    """An iterator of ``pyarrow.RecordBatch``, and an Arrow stream for Polars, DuckDB and others.

    It disconnects at its end. Use ``with`` or :meth:`close` to stop earlier.
    """

    def __init__(
        self, cluster: Cluster, topic: Topic, columns: Sequence[str] | None, limit: int | None
    ) -> None:
        self._topic, self._columns, self._limit = topic, columns, limit
        topic.decoder.needs_all_fields = columns is None
        self._close = weakref.finalize(self, cluster.stop)
        self._batches: Iterator[pa.RecordBatch] | None = None
        self._failure: BaseException | None = None

    @property
    def schema(self) -> pa.Schema:
        """The columns of every batch."""
        metadata = self._topic.selection.metadata
        if self._columns is None:
            return self._topic.schema().with_metadata(metadata)
        known = fields_of(self._topic.schema(self._columns))
        unknown = [repr(name) for name in self._columns if name not in known]
        if unknown and not self._topic.is_empty:
            raise TableError(
                f"topic {self._topic.name!r} has no column {named(unknown)}, but "
                f"{', '.join(known):.1000}; for a field that no record has yet, specify schema"
            )
        return pa.schema({name: known.get(name, NULL) for name in self._columns}, metadata)

    @property
    def position(self) -> str:
        """The position after the batches so far. Store it, and pass it as ``after`` next time."""
        return self._topic.position

    @property
    def skipped(self) -> int:
        """The number of records that ``on_error="skip"`` has omitted so far."""
        return self._topic.skipped

    def close(self) -> None:
        """Disconnect."""
        self._failure = self._failure or TableError("the scan was closed before its end")
        self._close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> pa.RecordBatch:
        if self._failure is not None:  # only StopIteration means that nothing is missing
            raise self._failure
        try:
            if self._batches is None:
                self._batches = _batches(self._topic, self.schema, self._limit, may_restart=False)
            return next(self._batches)
        except RestartError as restart:
            self._failure = restart.failure
            self.close()
            raise restart.failure from None
        except BaseException as error:
            self._failure = error
            self.close()
            raise

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        reader = pa.RecordBatchReader.from_batches(self.schema, self)
        return reader.__arrow_c_stream__(requested_schema)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def scan(
    topic: str,
    *,
    columns: Sequence[str] | None = None,
    after: str | None = None,
    since: Time | None = None,
    until: Time | None = None,
    partitions: Collection[int] | None = None,
    offsets: range | Mapping[int, range] | None = None,
    limit: int | None = None,
    schema: pa.Schema | None = None,
    latest: bool | None = None,
    on_error: OnError = "fail",
    infer_all: bool = False,
    typed: bool = False,
    types: Mapping[str, str] | None = None,
    bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
    **options: Unpack[SchemaOptions],
) -> Scan:
    """Read the committed records of a topic in batches, with bounded memory.

    Args:
        topic: the topic's name.
        columns: the default is the value's fields, ``_partition``, ``_offset``, ``_timestamp`` and
            ``_key``. There are also ``_headers``, ``_value``, ``_error``, ``_deleted`` and
            ``_type``.
        after: the position of an earlier read, to get only the records since then.
        since: the lowest timestamp: a duration ago (``"1d"`` or a ``timedelta``), ISO 8601 (UTC
            unless it has a zone), a ``datetime`` with a zone, or milliseconds since 1970.
        until: the timestamp before which the records must be, in the same forms.
        partitions: the numbers of the partitions to read.
        offsets: a ``range`` for every partition, or a dictionary of ranges by partition.
        limit: the maximum number of rows.
        schema: the value's fields and their types, instead of inferring them. Others are ignored.
        latest: whether to return only the latest record of each key and partition. The default is
            true for a compacted topic. A large partition goes through a temporary file.
        on_error: what a malformed record does: ``"fail"``, ``"keep"`` it with the reason in
            ``_error``, or ``"skip"`` and count it.
        infer_all: infer the columns from all records instead of a sample, by reading them first.
        typed: also convert text that only looks like numbers or times, without a declared type.
        types: the SQL types of some fields, such as ``{"total": "decimal(12,2)", "zip": "text"}``.
        bootstrap_servers: ``host:port`` of one broker or several, by their gRPC ports.
        **options: the settings of :class:`~ottla.client.settings.SchemaSettings`.

    Raises:
        DeserializationError: a record is malformed, or does not fit the columns.
        OffsetOutOfRangeError: records or tombstones were deleted before they were read.
        TableError: an argument or the position is invalid, or a column's type is in doubt.
        OttlaError: a partition or the schema registry stays unavailable, or access is denied.
    """
    selection = Selection(
        after=after,
        since_ms=_time_ms("since", since),
        until_ms=_time_ms("until", until),
        partitions=partitions,
        offsets=offsets,
        schema=None if schema is None else pa.schema(schema),
        latest=latest,
        on_error=on_error,
        infer_all=infer_all,
        typed=typed,
        types=types,
    )
    settings = read_settings(SchemaSettings, bootstrap_servers, options)
    return _opened(settings, topic, selection, columns, limit)


def _opened(
    settings: SchemaSettings,
    topic: str,
    selection: Selection,
    columns: Sequence[str] | None,
    limit: int | None,
) -> Scan:
    if isinstance(columns, str) or (
        columns is not None and not 0 < len({*columns}) == len(columns)
    ):
        raise TableError(f"columns is {columns!r}; specify a list of different names")
    if limit is not None and (not isinstance(limit, int) or limit < 0):
        raise TableError(f"limit is {limit!r}; specify a number of rows")
    with ExitStack() as undo:
        cluster = undo.enter_context(Cluster(settings))
        (source,) = open_topics(cluster, [topic], selection, columns=columns or ())
        known = source.decoder.columns.keys()
        is_open = not known >= set(columns or ()) or source.doubts(columns or known)
        if selection.infer_all or is_open:
            source.learn_all()
        check_types([source], selection.types or ())
        result = Scan(cluster, source, columns, limit)
        undo.pop_all()
    return result


def read(
    topic: str, *, max_bytes: int = TABLE_BYTES_MAX, **options: Unpack[ScanOptions]
) -> pa.Table:
    """Return the committed records of a topic as a ``pyarrow.Table``.

    It takes the arguments of :func:`scan` and raises its errors, but widens the columns for records
    that do not fit. It raises :exc:`TableError` if the table would exceed ``max_bytes``.
    """
    with scan(topic, **options) as stream:
        source, limit = stream._topic, options.get("limit")  # noqa: SLF001

        def attempt() -> pa.Table:
            schema = stream.schema
            batches = _batches(source, schema, limit, may_restart=True)
            return collected(batches, schema, max_bytes, "use tables.scan, select less")

        table = restarting(attempt)
        metadata = {SKIPPED: str(source.skipped)}
        with suppress(TableError):
            metadata[_POSITION] = source.position
        return table.replace_schema_metadata(table.schema.metadata | metadata)


def position_of(table: pa.Table) -> str:
    """Return the position after a table of :func:`read`. Pass it as ``after`` next time."""
    if (position := (table.schema.metadata or {}).get(_POSITION)) is None:
        raise TableError("the table has no position; use the result of tables.read without until")
    return str(position.decode())


def skipped_in(table: pa.Table) -> int:
    """Return how many records ``read`` or ``sql`` has omitted with ``on_error="skip"``."""
    if (count := (table.schema.metadata or {}).get(SKIPPED)) is None:
        raise TableError("the table has no count; use the result of tables.read or tables.sql")
    return int(count)


def collected(
    batches: Iterable[pa.RecordBatch], schema: pa.Schema, max_bytes: int, remedy: str
) -> pa.Table:
    """Return batches as a table, whose integers ``to_pandas`` keeps exact beside nulls."""
    parts, size_bytes = [], 0
    for batch in batches:
        parts.append(batch)
        size_bytes += batch.nbytes
        if size_bytes > max_bytes:
            raise TableError(
                f"the table exceeds {as_size(max_bytes)}; {remedy}, or raise max_bytes"
            )
    table = pa.Table.from_batches(parts, schema)
    columns: list[dict[str, Any]] = [
        {"name": name, "field_name": name, "pandas_type": str(column.type), "metadata": None}
        | {"numpy_type": str(column.type).replace("u", "U").replace("i", "I")}
        for name, column in zip(schema.names, table.columns, strict=True)
        if pa.types.is_integer(column.type) and column.null_count
    ]
    pandas = {"index_columns": [], "column_indexes": [], "columns": columns}
    return table.replace_schema_metadata((schema.metadata or {}) | {"pandas": json.dumps(pandas)})


def _batches(
    topic: Topic, schema: pa.Schema, limit: int | None, *, may_restart: bool
) -> Iterator[pa.RecordBatch]:
    yield from topic.batches(schema, topic.ranges, may_restart=may_restart, limit=limit)
    topic.finish()
    log_skipped(topic.skipped)
    for note in topic.notes():
        log_note(note)


def log_note(note: str) -> None:
    """Log what a reader must know about a result that is right."""
    logging.getLogger(__package__).warning("%s", note)


def log_skipped(count: int) -> None:
    """Warn of omitted records, if there are any."""
    if count:
        log_note(f"skipped {counted(count, 'malformed record')}")


def _time_ms(name: str, moment: Time | None) -> int | None:
    if moment is None:
        return None
    now_ms = time.time_ns() // 1_000_000
    if isinstance(moment, timedelta):
        return now_ms - moment // MILLISECOND
    if isinstance(moment, datetime):
        if moment.utcoffset() is None:
            raise TableError(
                f"{name} is {moment}, without a time zone; add one, such as datetime.UTC"
            )
    elif not str(moment).isdigit() and (parsed := typed_moment_of(str(moment))):
        moment = in_zone(parsed, UTC)
    else:
        try:
            return timestamp_of(str(moment), now_ms=now_ms)
        except ValueError as error:
            raise TableError(f"{name}: {error}") from None
    return -((EPOCH - moment) // MILLISECOND)
