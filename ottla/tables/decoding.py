"""Learns the columns of a topic from its records, and turns raw tables into those columns.

A stream has one schema, so it is learned from a sample. A later record that does not fit is never
changed to fit: it raises :exc:`ColumnMismatchError`, and the caller can learn from it and restart.

Values are grouped by format, and each group is decoded at once. If that fails, the group is halved
until the parts are small, and only those that still fail are decoded value by value.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final, Literal, NamedTuple, TypeAlias

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ottla.client.errors import DeserializationError
from ottla.client.schemas.errors import NoSchemaRegistryError, SchemaNotFoundError
from ottla.model.errors import InvalidRecordError
from ottla.model.ids import TopicPartition
from ottla.record import tabular
from ottla.record.builder import Headers
from ottla.record.records import read_headers
from ottla.record.tabular import DELETED, ERROR, HEADERS, KEY, OFFSET, RAW_VALUE, VALUE
from ottla.schemas.codec.base import SchemaMismatchError
from ottla.schemas.codec.framing import ID_HEADERS, Part, SchemaId, frame_of, looks_like_json
from ottla.schemas.errors import InvalidSchemaError
from ottla.tables import column_types
from ottla.tables.batches import TIME
from ottla.tables.cluster import Cluster
from ottla.tables.column_types import JSON, array_of, fields_of, fitter, united
from ottla.tables.errors import ColumnMismatchError
from ottla.tables.formats import NO_FIELDS, Format, Json, struct_of

OnError: TypeAlias = Literal["fail", "keep", "skip"]

ONE_BY_ONE_MAX: Final = 128
"""Values that are decoded one by one instead of being halved again."""

UNKNOWN_IDS_MAX: Final = 20
"""Binary data that only looks framed claims ever new ids. After so many, it is taken as binary."""

STRUCTURED_RATIO: Final = 0.1
"""If more of the sample are JSON objects or have a schema, the other values are malformed."""

RECORD_TYPES: Final = {
    tabular.PARTITION: pa.int32(),
    OFFSET: pa.int64(),
    tabular.TIMESTAMP: TIME,
    KEY: pa.string(),
    DELETED: pa.bool_(),
    ERROR: pa.string(),
    HEADERS: pa.list_(pa.struct({"key": pa.string(), "value": pa.binary()})),
    RAW_VALUE: pa.binary(),
}

_JSON: Final = Json()
_UNKNOWN: Final = (SchemaNotFoundError, NoSchemaRegistryError, InvalidSchemaError)
_FIELD_NAMES: Final = {f"{VALUE}.{name}": name for name in RECORD_TYPES}
"""The columns of fields that are named like a column of the record."""


class _Text:
    """The format of values that are not parsed."""

    kind = pa.struct({VALUE: pa.string()})

    def row(self, body: bytes) -> dict[str, Any]:
        with suppress(UnicodeDecodeError):
            return {VALUE: body.decode()}
        return {VALUE: body}

    def rows(self, bodies: pa.Array, wanted: pa.StructType, _: object) -> pa.StructArray | None:
        if all(f.name == VALUE and f.type in (pa.string(), pa.binary()) for f in wanted):
            with suppress(pa.ArrowInvalid):
                return struct_of([bodies.cast(f.type) for f in wanted], wanted, len(bodies))
        return None


class _Malformed(NamedTuple):
    """The format of values whose schema cannot be used."""

    reason: str
    kind: pa.StructType = NO_FIELDS

    def row(self, _: bytes) -> dict[str, Any]:
        raise SchemaMismatchError(self.reason)

    def rows(self, *_: object) -> None:
        return None


_Group: TypeAlias = tuple[Any, Any, pa.Array]
"""A format, the numbers of its rows, and their bodies."""


class Decoder:
    """See above. With ``schema``, it takes those fields and learns only the format."""

    def __init__(self, cluster: Cluster, topic: str, schema: pa.Schema | None) -> None:
        self._cluster, self._topic = cluster, topic
        given = {} if schema is None else fields_of(schema)
        self._given = None if schema is None else pa.struct(_fields(given))
        self._has_given_key = KEY in given
        self._key_type = given.get(KEY, pa.string())
        self._learned = NO_FIELDS
        self._plain: Format = _JSON
        self._versions = lru_cache(maxsize=1_000)(self._load_versions)
        self._key_codec = lru_cache(maxsize=1_000)(self._load_key_codec)
        self._unknown_key_ids = 0
        self.has_tombstones = False
        self.needs_all_fields = True
        """Whether a new field is a mismatch when all known ones are selected."""

    @property
    def columns(self) -> dict[str, pa.DataType]:
        """The type of every column: first the value's fields, then those of the record."""
        fields = {
            f"{VALUE}.{field.name}" if field.name in RECORD_TYPES else field.name: field.type
            for field in self._fields
        }
        return fields | RECORD_TYPES | {KEY: self._key_type}

    @property
    def _fields(self) -> pa.StructType:
        if self._given is not None:
            return self._given
        return column_types.usable(self._learned)

    # --- Learning ---

    def learn_sample(self, raw: pa.Table) -> None:
        """Choose the format of values that name no schema, and learn the columns."""
        self.has_tombstones = raw[RAW_VALUE].null_count > 0
        if not self._is_structured(raw):
            self._plain = _Text()
        before = None
        while before != (before := self.columns):  # a wider type may not hold an earlier value
            self.learn(raw)

    def learn_subject(self) -> None:
        """Take the columns of the topic's latest schema, if it has one."""
        with suppress(*_UNKNOWN, SchemaMismatchError):
            latest = self._cluster.run(self._cluster.registry.version, f"{self._topic}-value")
            if not isinstance(versions := self._versions(latest.id), _Malformed):
                self._learned = versions.format(versions.path_of(b"\0")).kind

    def learn(self, raw: pa.Table) -> None:
        """Widen the columns, so that they hold all valid records of ``raw``."""
        if (
            not self._has_given_key
            and self._key_type == pa.string()
            and _is_binary(self._keys(raw))
        ):
            self._key_type = pa.binary()
        if self._given is not None:
            return
        for kind, _, bodies in self._groups(raw):
            self._learned = united(self._learned, kind.kind)
            if isinstance(kind, _Text):
                binary = pa.struct({VALUE: pa.binary()})
                self._learned = binary if _is_binary(bodies) else self._learned
                continue
            for part in _parts(bodies, lambda b, k=kind: k.rows(b, self._learned, self._learned)):
                for body in part if isinstance(part, list) else ():
                    with suppress(SchemaMismatchError):
                        self._learned = column_types.widened(self._learned, kind.row(body))
                    if self._learned == JSON:  # too many fields
                        self._plain, self._learned = _Text(), NO_FIELDS
                        self.learn(raw)
                        return

    def _is_structured(self, raw: pa.Table) -> bool:
        values = raw[RAW_VALUE].drop_null()
        count = pc.sum(pc.match_substring_regex(values, r'^\s*\{\s*["}]'), min_count=0).as_py()
        frames, misses = self._frames(raw), 0
        for schema_id in sorted(frames, key=lambda each: -len(frames[each][0])):
            if misses < UNKNOWN_IDS_MAX and schema_id is not None:
                is_unknown = isinstance(self._versions(schema_id), _Malformed)
                misses += is_unknown
                count += 0 if is_unknown else len(frames[schema_id][0])
        if count > STRUCTURED_RATIO * len(values):
            return True
        if self._given is not None:  # the columns tell
            return fields_of(self._given).get(VALUE) not in (pa.string(), pa.binary())
        try:
            return all(_JSON.row(each.as_py()) is not None for each in values)
        except SchemaMismatchError:
            return False

    # --- Decoding ---

    def decode(
        self,
        partition: TopicPartition,
        raw: pa.Table,
        schema: pa.Schema,
        on_error: OnError,
        *,
        may_learn: bool,
    ) -> pa.RecordBatch:
        """Return columns of :attr:`columns`. With ``may_learn``, a mismatch is always raised."""
        errors: dict[int, str] = {}

        def report(row: int, error: SchemaMismatchError, *, is_valid: bool) -> None:
            is_learnable = is_valid and (self._given is None or error.field == KEY)
            if on_error == "fail" or (is_learnable and (may_learn or on_error == "skip")):
                raise _error(partition, raw[OFFSET][row].as_py(), error, is_valid, is_learnable)
            errors[row] = str(error)

        # What is skipped or kept as an error must not depend on the selected columns.
        columns = fields_of(schema) if on_error == "fail" else self.columns | fields_of(schema)
        wanted = pa.struct(_fields(columns))
        is_decoded = len(wanted) or on_error != "fail"
        values = self._values(raw, wanted, report) if is_decoded else None
        keys = self._key_column(raw, columns[KEY], report) if KEY in columns else None
        others: dict[str, Callable[[], pa.Array]] = {
            tabular.PARTITION: lambda: pa.repeat(pa.scalar(partition.partition), len(raw)),
            DELETED: raw[RAW_VALUE].is_null,
            ERROR: lambda: pa.array(map(errors.get, range(len(raw))), pa.string()),
            HEADERS: lambda: pa.array(_headers(raw), RECORD_TYPES[HEADERS]),
        }

        def column(name: str) -> pa.Array:
            if name == KEY:
                return _array(keys).cast(columns[KEY])
            if name not in RECORD_TYPES:
                assert values is not None
                return values.field(_FIELD_NAMES.get(name, name))
            return _array(others[name]() if name in others else raw[name]).cast(columns[name])

        rows = struct_of(list(map(column, schema.names)), pa.struct(schema), len(raw))
        if errors and on_error == "skip":
            rows = rows.take(np.setdiff1d(np.arange(len(raw)), list(errors)))
        return pa.RecordBatch.from_struct_array(rows)

    def _values(self, raw: pa.Table, wanted: pa.StructType, report: Callable[..., None]) -> Any:
        fields, is_strict = self._fields, self._given is None
        is_whole = is_strict and self.needs_all_fields and len(wanted) == len(fields)
        is_nested = any(map(pa.types.is_struct, column_types.inner_types(wanted)[1:]))
        known = fields if is_whole or (is_strict and is_nested) else None
        fit, names = fitter(wanted, is_strict=is_strict), set(wanted.names)

        def one(kind: Format, body: bytes, row: int) -> object:
            is_valid = False
            try:
                value, is_valid = kind.row(body), True
                return fit(value if is_whole else {n: v for n, v in value.items() if n in names})
            except (SchemaMismatchError, RecursionError) as error:
                if isinstance(error, RecursionError):
                    error, is_valid = SchemaMismatchError("the value is nested too deeply"), False
                report(int(row), error, is_valid=is_valid)
                return None

        parts, places, count = [], np.full(len(raw), -1), 0
        for kind, rows, bodies in self._groups(raw):
            done = 0
            for part in _parts(bodies, lambda some, k=kind: k.rows(some, wanted, known)):
                if isinstance(part, list):
                    values = [
                        one(kind, body, row) for body, row in zip(part, rows[done:], strict=False)
                    ]
                parts.append(array_of(values, wanted) if isinstance(part, list) else part)
                done += len(part)
            places[rows], count = np.arange(count, count + done), count + done
        result = parts[0] if len(parts) == 1 else pa.concat_arrays([pa.nulls(0, wanted), *parts])
        if not np.array_equal(places, np.arange(len(raw))):
            result = result.take(pa.array(places, mask=places < 0))
        return struct_of(result.flatten(), wanted, len(raw))

    def _groups(self, raw: pa.Table) -> Iterator[_Group]:
        """Group the values that are not null by format."""
        if isinstance(self._plain, _Text):
            values = _array(raw[RAW_VALUE])
            yield self._plain, np.flatnonzero(values.is_valid()), values.drop_null()
            return
        for schema_id, (rows, framed) in self._frames(raw).items():
            versions: Any = self._plain if schema_id is None else self._versions(schema_id)
            if not hasattr(versions, "path_of"):
                yield versions, rows, framed
                continue
            left, bodies = rows, framed
            while len(left):  # once per Protobuf message
                try:
                    path = versions.path_of(bodies[0].as_py())
                    kind, is_its = versions.format(path), pc.starts_with(bodies, path)
                except SchemaMismatchError as error:
                    path, kind, is_its = b"", _Malformed(str(error)), pc.equal(bodies, bodies[0])
                mask = is_its.to_numpy(zero_copy_only=False)
                yield kind, left[mask], _without(bodies.filter(is_its), len(path))
                left, bodies = left[~mask], bodies.filter(~mask)

    def _frames(self, raw: pa.Table) -> dict[SchemaId | None, tuple[Any, pa.Array]]:
        """Return the rows and bodies by the schema that they name."""
        values = _array(raw[RAW_VALUE])
        if _has_id_headers(raw, "value"):
            found: dict[SchemaId | None, list[tuple[int, bytes]]] = defaultdict(list)
            for row, (value, headers) in enumerate(
                zip(values.to_pylist(), _headers(raw), strict=True)
            ):
                if value is not None:
                    schema_id, body = frame_of(value, headers) or (None, value)
                    is_copied = schema_id and looks_like_json(value) and _is_json(value)
                    found[None if is_copied else schema_id].append(
                        (row, value if is_copied else body)
                    )
            return {
                key: (
                    np.array([row for row, _ in pairs]),
                    pa.array((b for _, b in pairs), values.type),
                )
                for key, pairs in found.items()
            }
        if not values.null_count and not pc.any(pc.starts_with(values, b"\0")).as_py():
            return {None: (np.arange(len(values)), values)}
        prefixes = pc.binary_slice(values, 0, 5).dictionary_encode()
        ids = [(frame_of(each) or [0])[0] for each in prefixes.dictionary.to_pylist()]
        of_rows = np.array([*ids, -1])[prefixes.indices.fill_null(len(ids)).to_numpy()]
        order = np.argsort(of_rows, kind="stable")
        distinct, firsts = np.unique(of_rows[order], return_index=True)
        return {
            int(each) or None: (rows, _without(values.take(rows), 5 if each else 0))
            for each, rows in zip(distinct, np.split(order, firsts[1:]), strict=False)
            if each >= 0
        }

    def _load_versions(self, schema_id: SchemaId) -> Any:
        from ottla.tables.schemas import Versions  # noqa: PLC0415 -- plain JSON does not need it

        try:
            own, *newer = self._cluster.run(self._cluster.versions, self._topic, schema_id)
        except _UNKNOWN as error:
            return _Malformed(f"the value names schema {schema_id}: {error}")
        return Versions(own, newer)

    # --- Keys ---

    def _key_column(self, raw: pa.Table, kind: pa.DataType, report: Callable[..., None]) -> Any:
        if kind in (pa.binary(), pa.large_binary()):
            return raw[KEY]
        keys = self._keys(raw)
        if not _is_text(keys):
            rows = [_Text().row(key or b"")[VALUE] for key in keys.to_pylist()]
            is_binary = np.array([isinstance(each, bytes) for each in rows])
            for row in np.flatnonzero(is_binary).tolist():
                report(row, SchemaMismatchError("it is not valid UTF-8", KEY), is_valid=True)
            keys = pc.if_else(is_binary, None, keys)
        return keys

    def _keys(self, raw: pa.Table) -> pa.Array:
        """Return the keys; one that has a schema as its string, or else as JSON."""
        keys = _array(raw[KEY])
        if not pc.any(pc.starts_with(keys, b"\0")).as_py() and not _has_id_headers(raw, "key"):
            return keys
        return pa.array(map(self._key, keys.to_pylist(), _headers(raw)), keys.type)

    def _key(self, key: bytes | None, headers: Headers) -> bytes | None:
        if (frame := frame_of(key, headers, "key")) and (codec := self._key_codec(frame.schema_id)):
            with suppress(SchemaMismatchError):
                value = codec.decode(frame.body)
                return (
                    value.encode() if isinstance(value, str) else bytes(codec.to_json(frame.body))
                )
        return key

    def _load_key_codec(self, schema_id: SchemaId) -> Any:
        if self._unknown_key_ids < UNKNOWN_IDS_MAX:
            with suppress(*_UNKNOWN):
                return self._cluster.run(self._cluster.registry.codec, schema_id)
            self._unknown_key_ids += 1
        return self._cluster.registry.cached_codec(schema_id)


def _fields(columns: dict[str, pa.DataType]) -> dict[str, pa.DataType]:
    """Return the value's fields among columns."""
    return {_FIELD_NAMES.get(n, n): kind for n, kind in columns.items() if n not in RECORD_TYPES}


def _parts(bodies: pa.Array, decode: Callable[..., Any]) -> Iterator[pa.Array | list[bytes]]:
    """Yield consecutive parts: decoded where that works, and otherwise as a list of bodies."""
    if (rows := decode(bodies)) is not None:
        yield rows
    elif len(bodies) <= ONE_BY_ONE_MAX:
        yield bodies.to_pylist()
    else:
        yield from _parts(bodies[: len(bodies) // 2], decode)
        yield from _parts(bodies[len(bodies) // 2 :], decode)


def _array(column: pa.Array | pa.ChunkedArray) -> pa.Array:
    if not isinstance(column, pa.ChunkedArray):
        return column
    return column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()


def _without(bodies: pa.Array, size_bytes: int) -> pa.Array:
    return pc.binary_replace_slice(bodies, 0, size_bytes, b"") if size_bytes else bodies


def _is_text(values: pa.Array) -> bool:
    with suppress(pa.ArrowInvalid):
        values.cast(pa.large_string())
        return True
    return False


def _is_binary(values: pa.Array) -> bool:
    """Small binary integers are valid UTF-8 too, but text has no zero bytes."""
    return not _is_text(values) or bool(pc.any(pc.match_substring(values, b"\0")).as_py())


def _is_json(value: bytes) -> bool:
    with suppress(SchemaMismatchError):
        _JSON.row(value)
        return True
    return False


def _has_id_headers(raw: pa.Table, part: Part) -> bool:
    return bool(pc.any(pc.match_substring(raw[HEADERS], ID_HEADERS[part])).as_py())


def _headers(raw: pa.Table) -> Sequence[Headers]:
    try:
        return [read_headers(each, 0)[0] if each else () for each in raw[HEADERS].to_pylist()]
    except IndexError:
        raise InvalidRecordError("the headers of a record are incomplete") from None


def _error(
    partition: TopicPartition,
    offset: int,
    error: SchemaMismatchError,
    is_valid: bool,  # noqa: FBT001
    is_learnable: bool,  # noqa: FBT001
) -> DeserializationError:
    remedy = 'specify on_error="skip" to omit such records, or on_error="keep" to list them'
    if is_learnable:
        remedy = (
            "the columns were inferred from a sample; specify infer_all=True to use all records"
        )
    kind = ColumnMismatchError if is_valid else DeserializationError
    failure = "does not fit the columns" if is_valid else "cannot be decoded"
    return kind(
        f"the record of {partition} at offset {offset} {failure}: {error}; {remedy}",
        topic_partition=partition,
        offset=offset,
    )
