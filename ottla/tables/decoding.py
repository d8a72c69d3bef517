"""Learns the columns of a topic from its records, and turns raw tables into those columns.

A stream has one schema, so it is learned from a sample. A later record that does not fit is never
changed to fit: it raises :exc:`ColumnMismatchError`, and the caller can learn from it and restart.

Values are grouped by format, and each group is decoded at once. If that fails, the group is halved
until the parts are small, and only those that still fail are decoded value by value.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from functools import cached_property, lru_cache, partial, reduce
from typing import Any, Final, Literal

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ottla.client.errors import DeserializationError
from ottla.client.schemas.errors import NoSchemaRegistryError, SchemaNotFoundError
from ottla.common.record import tabular
from ottla.common.record.builder import Headers
from ottla.common.record.reader import read_headers
from ottla.common.record.tabular import DELETED, ERROR, HEADERS, KEY, OFFSET, RAW_VALUE, VALUE
from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.common.schemas.codec.framing import ID_HEADERS, Part, SchemaId, frame_of, looks_like_json
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.model.errors import InvalidRecordError
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from ottla.tables import column_types
from ottla.tables.batches import TIME
from ottla.tables.census import Census, frequent_fields
from ottla.tables.cluster import Cluster
from ottla.tables.column_types import JSON, NULL, array_of, fields_of, fitter, united
from ottla.tables.empty_cells import with_null_cells
from ottla.tables.errors import ColumnMismatchError
from ottla.tables.formats import (
    NO_FIELDS,
    TYPE,
    Format,
    Json,
    Malformed,
    Named,
    Text,
    WideJson,
    struct_of,
)
from ottla.tables.natural_types import Groups, NaturalTypes, Records

type OnError = Literal["fail", "keep", "skip"]

ONE_BY_ONE_MAX: Final = 128
"""Values that are decoded one by one instead of being halved again."""

SPARSE_ROWS_MAX: Final = 2_000
"""Values that are learned at once if their columns are far larger than they are."""

SPARSE_RATIO: Final = 16
SPARSE_BYTES_MIN: Final = 4 * MIB
"""A struct that takes so many times the size of the records is a map: if typed, or this large."""

UNKNOWN_IDS_MAX: Final = 20
"""Binary data that only looks framed claims ever new ids. After so many, it is taken as binary."""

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


type _Group = tuple[Any, Any, pa.Array]
"""A format, the numbers of its rows, and their bodies."""


class Decoder:
    """Learns a topic's columns from its records, and decodes raw tables into those columns.

    With ``schema``, it takes those fields and learns only the format. ``named`` has the columns
    that the reader names. ``history`` reads all records, for a census.
    """

    def __init__(
        self,
        cluster: Cluster,
        topic: str,
        schema: pa.Schema | None,
        natural: NaturalTypes,
        named: Collection[str],
        *,
        history: Callable[[], Iterator[pa.Table]],
        on_error: OnError,
    ) -> None:
        self._cluster, self._topic, self._natural, self._named = cluster, topic, natural, named
        given = {} if schema is None else fields_of(schema)
        self._given = None if schema is None else pa.struct(_fields(given))
        self._has_given_key = KEY in given
        self._key_type = given.get(KEY, pa.string())
        self._learned = NO_FIELDS
        self._plain: Format = _JSON
        self._versions = lru_cache(maxsize=1_000)(self._load_versions)
        self._key_codec = lru_cache(maxsize=1_000)(self._load_key_codec)
        self._unknown_key_ids = 0
        self._sample: pa.Table | None = None
        self._history, self._on_error = history, on_error
        self._wants_lines = on_error == "fail" and VALUE in map(str.lower, named)
        self.is_text = False
        """Whether values are not parsed. It can change once, when both kinds have been seen."""
        self.has_values = False
        self._usable = (NO_FIELDS, True, NO_FIELDS)
        self.allows_maps = True
        """Whether an object whose keys are data may be a map instead of a struct."""
        self.has_tombstones = False
        self.needs_all_fields = True
        """Whether a new field is a mismatch, whichever columns are decoded."""

    @property
    def columns(self) -> dict[str, pa.DataType]:
        """The type of every column: first the value's fields, then those of the record."""
        fields = {column_name(field.name): field.type for field in self.fields}
        return fields | RECORD_TYPES | {KEY: self._key_type}

    @property
    def fields(self) -> pa.StructType:
        """The value's fields, with the types of their columns."""
        return self._natural.shown(self._stored)

    @property
    def has_inferred_maps(self) -> bool:
        """Whether a JSON object is a map, which takes new keys without a mismatch."""
        is_inferred = self.allows_maps and self._given is None
        return is_inferred and any(map(pa.types.is_map, column_types.inner_types(self._stored)))

    @property
    def _stored(self) -> pa.StructType:
        if self._given is not None:
            return self._given
        if self._usable[:2] != (self._learned, self.allows_maps):
            fields = self._learned
            if self.allows_maps and self.has_values:
                fields = column_types.with_maps(fields, self._is_sparse, self._named)
            self._usable = (self._learned, self.allows_maps, column_types.usable(fields))
        return self._natural.stored(self._usable[2])

    # --- Learning ---

    def learn_sample(self, raw: pa.Table) -> None:
        """Choose the format of values that name no schema, and learn the columns."""
        self._sample = raw
        census = self._count(raw)
        self.has_values = census.values > 0
        if self._given is not None:  # the columns tell
            has_text = self._may_be_text and census.structured < max(1, census.values)
        else:
            values = _values_of(raw).drop_null()
            has_text = not census.structured and not all(map(_is_json, values.to_pylist()))
        if has_text:
            self.is_text, self._plain = True, Text()
            self._check_text(raw)
        before = None
        while before != (before := self.columns):  # a wider type may not hold an earlier value
            self.learn(raw)

    def learn_subject(self) -> None:
        """Take the columns of the topic's latest schema, if it has one."""
        with suppress(*_UNKNOWN, SchemaMismatchError):
            latest = self._cluster.run(self._cluster.registry.version, f"{self._topic}-value")
            if not isinstance(versions := self._versions(latest.id), Malformed):
                self._learned = self._format(versions, versions.path_of(b"\0")).kind

    def learn(self, raw: pa.Table) -> None:
        """Widen the columns, so that they hold all valid records of ``raw``."""
        self.has_tombstones |= _array(raw[DELETED]).true_count > 0
        if (
            not self._has_given_key
            and self._key_type == pa.string()
            and _is_binary(self._keys(raw))
        ):
            self._key_type = pa.binary()
        self._check_text(raw)
        if self._given is not None:
            return
        for kind, _, bodies in self._groups(raw):
            self.has_values |= len(bodies) > 0
            plain = self._plain
            self._learn_group(kind, bodies)
            if self._plain is not plain:
                self.learn(raw)
                return

    def forget_mixed_types(self) -> bool:
        """Leave the fields that have JSON text to be learned again; return whether there is one."""
        mixed = {f.name: NULL for f in self._learned if JSON in column_types.inner_types(f.type)}
        self._learned = pa.struct(fields_of(self._learned) | mixed)
        return bool(mixed)

    def observe(self, raw: pa.Table) -> None:
        """Collect the evidence for natural types from records that have been learned."""
        before = None
        while self._given is None and before != (before := self._stored):
            records = Records(raw, [(kind, rows) for kind, rows, _ in self._groups(raw)])
            if len(wanted := self._natural.relevant(before, records)):
                values, _ = self._values(raw, wanted, lambda *_, **__: None)
                self._natural.observe(values, records)

    def _learn_group(self, kind: Format, bodies: pa.Array) -> None:
        """Stop if the values without a schema get another format."""
        if isinstance(kind, Text):
            own = pa.struct({VALUE: pa.binary()}) if _is_binary(bodies) else kind.kind
            self._learned = united(self._learned, own)
            return
        if not isinstance(kind, Json):  # JSON's columns are in the order of its records
            self._learned = united(self._learned, kind.kind)
            self.allows_maps &= kind is self._plain or not len(kind.kind)
        for part in _parts(bodies, lambda some: self._known_rows(kind, some)):
            if isinstance(part, list):
                rows = _valid_rows(kind, part)
                if len(rows) < len(part) and self._choose_format():
                    return
                if (wider := column_types.widened(self._learned, rows)) == JSON:  # too many fields
                    self._start_over(self._wide_format() if kind is _JSON else Text())
                    return
                self._learned = wider
        self._learned = united(self._learned, kind.kind)

    def _known_rows(self, kind: Format, bodies: pa.Array) -> pa.StructArray | None:
        cells = len(bodies) * len(column_types.inner_types(self._learned))
        is_sparse = cells > bodies.nbytes and len(bodies) > SPARSE_ROWS_MAX
        return None if is_sparse else kind.rows(bodies, self._learned, self._learned)

    # --- Decisions by all records ---

    @cached_property
    def _census(self) -> Census:
        return reduce(Census.plus, map(self._count, self._history()), Census())

    @property
    def _may_be_text(self) -> bool:
        return self._given is None or fields_of(self._given).get(VALUE) in (
            pa.string(),
            pa.binary(),
        )

    def _check_text(self, raw: pa.Table) -> bool:
        """Return whether records that were taken for text have changed the format."""
        return self.is_text and self._count(raw).structured > 0 and self._choose_format()

    def _choose_format(self) -> bool:
        """Decide on a topic in which some value is not JSON; return whether that is a change."""
        is_text = self._may_be_text and self._census.is_text(wants_lines=self._wants_lines)
        if is_text == self.is_text:
            return False
        self.is_text = is_text
        self._start_over(Text() if is_text else _JSON)
        return True

    def _start_over(self, plain: Format) -> None:
        self._plain, self._learned = plain, NO_FIELDS
        self._natural.forget()
        if self._sample is not None:
            self.learn(self._sample)

    def _is_sparse(self, row_bytes: int) -> bool:
        size_bytes = row_bytes * self._census.values
        matters = self._natural.is_typed or size_bytes > SPARSE_BYTES_MIN
        return matters and size_bytes > SPARSE_RATIO * self._census.size_bytes

    def _wide_format(self) -> Format:
        parts = (_values_of(raw).drop_null().to_pylist() for raw in self._history())
        frequent = frequent_fields(row for bodies in parts for row in _valid_rows(_JSON, bodies))
        return WideJson({name.lower() for name in (*frequent, *self._named)})

    def _count(self, raw: pa.Table) -> Census:
        frames, misses, count = self._frames(raw), 0, 0
        for schema_id in sorted(frames, key=lambda each: -len(frames[each][0])):
            if misses < UNKNOWN_IDS_MAX and schema_id is not None:
                is_unknown = isinstance(self._versions(schema_id), Malformed)
                misses += is_unknown
                count += 0 if is_unknown else len(frames[schema_id][0])
        return Census.of(_values_of(raw), count)

    # --- Decoding ---

    def decode(
        self,
        partition: TopicPartition,
        raw: pa.Table,
        schema: pa.Schema,
        *,
        may_learn: bool,
    ) -> pa.RecordBatch:
        """Return columns of :attr:`columns`. With ``may_learn``, a mismatch is always raised."""
        errors: dict[int, str] = {}
        on_error = self._on_error

        def report(
            row: int, error: SchemaMismatchError, *, is_valid: bool, is_told: bool = False
        ) -> None:
            if not is_valid and self._choose_format():
                raise self._other_format(partition, raw[row:])
            is_learnable = is_valid and not is_told and (self._given is None or error.field == KEY)
            if on_error == "fail" or (is_learnable and (may_learn or on_error == "skip")):
                raise _error(partition, raw[OFFSET][row].as_py(), error, is_valid, is_learnable)
            errors[row] = str(error)

        # What is skipped or kept as an error must not depend on the selected columns.
        columns = fields_of(schema) if on_error == "fail" else self.columns | fields_of(schema)
        shown = _fields(columns)
        is_decoded = bool(shown) or on_error != "fail"
        if is_decoded and self._check_text(raw):
            raise self._other_format(partition, raw)
        values = self._natural_values(raw, shown, report) if is_decoded else {}
        for name, kind in _fields(fields_of(schema)).items():
            if values[name].type != kind:
                reason = f"it or a later record needs {values[name].type} instead of {kind}"
                obstacles = (e.obstacle for p, e in self._natural.watched.items() if p[0] == name)
                error = SchemaMismatchError(next(filter(None, obstacles), reason), name)
                raise _error(
                    partition, raw[OFFSET][0].as_py(), error, is_valid=True, is_learnable=True
                )
        keys = self._key_column(raw, columns[KEY], report) if KEY in columns else None
        others: dict[str, Callable[[], pa.Array]] = {
            KEY: lambda: keys,
            ERROR: lambda: pa.array(map(errors.get, range(len(raw))), pa.string()),
            HEADERS: lambda: pa.array(_headers(raw), RECORD_TYPES[HEADERS]),
        }

        def column(name: str) -> pa.Array:
            if name not in RECORD_TYPES:
                return values[_FIELD_NAMES.get(name, name)]
            return _array(others[name]() if name in others else raw[name]).cast(columns[name])

        rows = struct_of(list(map(column, schema.names)), pa.struct(schema), len(raw))
        if errors and on_error == "skip":
            rows = rows.take(np.setdiff1d(np.arange(len(raw)), list(errors)))
        return pa.RecordBatch.from_struct_array(rows).replace_schema_metadata(schema.metadata)

    def _other_format(self, partition: TopicPartition, raw: pa.Table) -> DeserializationError:
        reason = "most values are text" if self.is_text else "many values have fields"
        error = SchemaMismatchError(reason)
        return _error(partition, raw[OFFSET][0].as_py(), error, is_valid=True, is_learnable=True)

    def _natural_values(
        self, raw: pa.Table, shown: dict[str, pa.DataType], report: Callable[..., None]
    ) -> dict[str, pa.Array]:
        """Return fields in the types that they have now, which these records may have changed."""
        stored = fields_of(self._stored)
        wanted = pa.struct({name: stored.get(name, kind) for name, kind in shown.items()})
        values, groups = self._values(raw, wanted, report)
        result = dict(zip(wanted.names, values.flatten(), strict=True))
        records = Records(raw, groups)
        if self._given is None and len(relevant := self._natural.relevant(wanted, records)):
            some = struct_of([result[name] for name in relevant.names], relevant, len(raw))
            self._natural.observe(some, records)
            if fields_of(self._stored) != stored:  # floats have rounded a decimal
                return self._natural_values(raw, shown, report)
            some = self._natural.convert(some, partial(report, is_valid=True, is_told=True))
            result.update(zip(relevant.names, some.flatten(), strict=True))
        return result

    def _values(
        self, raw: pa.Table, wanted: pa.StructType, report: Callable[..., None]
    ) -> tuple[pa.StructArray, Groups]:
        fields, is_strict = self._stored, self._given is None
        is_whole = is_strict and self.needs_all_fields
        is_nested = any(map(pa.types.is_struct, column_types.inner_types(wanted)[1:]))
        known = fields if is_whole or (is_strict and is_nested) else None
        fit, names = fitter(wanted, is_strict=is_strict), set(wanted.names)
        unwanted = set(fields.names) - names

        def one(kind: Format, body: bytes, row: int) -> object:
            is_valid = False
            try:
                value, is_valid = kind.row(body), True
                if not is_whole:
                    return fit({n: v for n, v in value.items() if n in names})
                return fit(
                    {n: v for n, v in value.items() if n not in unwanted} if unwanted else value
                )
            except (SchemaMismatchError, RecursionError) as error:
                if isinstance(error, RecursionError):
                    error, is_valid = SchemaMismatchError("the value is nested too deeply"), False
                report(int(row), error, is_valid=is_valid)
                return None

        parts, places, count = [], np.full(len(raw), -1), 0
        groups: Groups = []
        for kind, rows, bodies in self._groups(raw):
            groups.append((kind, rows))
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
        columns = with_null_cells(result.flatten(), _array(raw[HEADERS]))
        return struct_of(columns, wanted, len(raw)), groups

    def _groups(self, raw: pa.Table) -> Iterator[_Group]:
        """Group the values that are not null by format."""
        if isinstance(self._plain, Text):
            values = _values_of(raw)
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
                    kind, is_its = self._format(versions, path), pc.starts_with(bodies, path)
                except SchemaMismatchError as error:
                    path, kind, is_its = b"", Malformed(str(error)), pc.equal(bodies, bodies[0])
                mask = is_its.to_numpy(zero_copy_only=False)
                yield kind, left[mask], _without(bodies.filter(is_its), len(path))
                left, bodies = left[~mask], bodies.filter(~mask)

    def _format(self, versions: Any, path: bytes) -> Format:
        kind: Format = versions.format(path)
        is_named = TYPE in map(str.lower, self._named)
        return Named(kind) if is_named and TYPE not in kind.kind.names else kind

    def _frames(self, raw: pa.Table) -> dict[SchemaId | None, tuple[Any, pa.Array]]:
        """Return the rows and bodies by the schema that they name."""
        values = _values_of(raw)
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
            return Malformed(f"the value names schema {schema_id}: {error}")
        return Versions(own, newer, is_typed=self._natural.is_typed)

    # --- Keys ---

    def _key_column(self, raw: pa.Table, kind: pa.DataType, report: Callable[..., None]) -> Any:
        if kind in (pa.binary(), pa.large_binary()):
            return raw[KEY]
        keys = self._keys(raw)
        if not _is_text(keys):
            rows = [Text().row(key or b"")[VALUE] for key in keys.to_pylist()]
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
        return pa.array(map(self._key, keys.to_pylist(), _headers(raw), strict=False), keys.type)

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


def column_name(field: str) -> str:
    """Return the name of the column for a field of the value."""
    return f"{VALUE}.{field}" if field in RECORD_TYPES else field


def _values_of(raw: pa.Table) -> pa.Array:
    """Return the values, with null for every deletion."""
    values, is_deleted = _array(raw[RAW_VALUE]), _array(raw[DELETED])
    is_exact = is_deleted.true_count == values.null_count
    return values if is_exact else pc.if_else(is_deleted, None, values)


def _valid_rows(kind: Format, bodies: list[bytes]) -> list[dict[str, Any]]:
    rows = []
    for body in bodies:
        with suppress(SchemaMismatchError):
            rows.append(kind.row(body))
    return rows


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
    result = kind(
        f"the record of {partition} at offset {offset} {failure}: {error}; {remedy}",
        topic_partition=partition,
        offset=offset,
    )
    if isinstance(result, ColumnMismatchError):
        result.is_learnable = is_learnable
    return result
