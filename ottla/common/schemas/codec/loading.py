"""Builds the function that converts raw values of a writer's schema to an application's type.

This is schema resolution with the class as the reader's schema: fields are matched by name,
unknown ones are skipped, missing ones get the class's defaults, and scalars are promoted.

A class has no aliases, field numbers or enum defaults. Where it does not match the writer's
schema, those come from the subject's other versions, which every step here has as ``others``,
newest first. A part that cannot be read fails only for the records that have it.

A later version may narrow a scalar, such as from a string to a UUID, and still be compatible. An
old value that the narrower type cannot hold is then a mismatch, unless the class declares both.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from types import NoneType
from typing import Any, Final
from uuid import UUID

import msgspec

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import (
    SchemaMismatchError,
    VersionsNeededError,
    failing,
    unexpected,
)
from ottla.common.schemas.codec.matching import Fit, fit, is_named, numbered
from ottla.common.schemas.codec.schema_types import (
    Array,
    Branch,
    Field,
    Map,
    Record,
    Single,
    Symbols,
    Type,
    Union,
    branches_of,
    is_null,
    short_name,
    twins_of,
    type_name,
)
from ottla.common.schemas.codec.shapes import Convert, Shape, unchanged

type Others = tuple[Type, ...]
type _Step = tuple[str, str, Convert, Convert]
"""A field's name, its key for the class (empty to drop it), its getter and its conversion."""

_PLAIN: Final = shapes.Anything()
_ABSENT: Final = object()
_CONVERSION_ERRORS: Final = (ValueError, TypeError, ArithmeticError)


def loader(
    shape: Shape, written: Type, versions: Sequence[Type] | None, rivals: Collection[str] = ()
) -> Convert:
    """Return the conversion, which raises :exc:`SchemaMismatchError`.

    ``rivals`` name the records and enums that the writer could have chosen instead. Raises
    :exc:`VersionsNeededError` if ``versions`` is ``None``, and they might supply something.
    """
    builder = _Loaders()
    load = builder.of(shape, written, tuple(versions or ()), rivals)
    while builder.pending:
        builder.pending.pop()()
    if builder.has_gaps and versions is None:
        raise VersionsNeededError
    return load


class _Loaders:
    def __init__(self) -> None:
        self.has_gaps = False
        self._omissions = 0
        """Counts the fields that may be left out of their record."""
        self.pending: list[Callable[[], None]] = []
        """Fills in the fields of records, which may contain themselves."""
        self._records: dict[tuple[Shape, Type, Others], Convert] = {}

    def of(
        self, shape: Shape, written: Type, others: Others = (), rivals: Collection[str] = ()
    ) -> Convert:
        if isinstance(shape, shapes.Wrapper):
            return _chain(self.of(shape.inner, written, others, rivals), _checked(shape.wrap))
        if isinstance(written, Union):
            return self._branches(shape, written, others)
        others = _counterparts(written, others)
        if isinstance(shape, shapes.Either) or (rivals and isinstance(shape, shapes.Class)):
            return self._member(shapes.members_of(shape), written, others, rivals)
        return self._pair(shape, written, others)

    def _pair(self, shape: Shape, written: Type, others: Others) -> Convert:  # noqa: PLR0911
        match shape, written:
            case shapes.Class(is_array=False), Record():
                return self._record(shape, written, others, self._class_fields)
            case shapes.Anything() | shapes.Entries(), Record():
                return self._record(shape, written, (), self._plain_fields)
            case shapes.Anything() | shapes.Items() | shapes.Row(), Array():
                inner = tuple(each.item for each in others if isinstance(each, Array))
                return self._array(shape, written, inner)
            case shapes.Anything() | shapes.Entries(), Map():
                inner = tuple(each.value for each in others if isinstance(each, Map))
                return self._map(shape, written, inner)
            case shapes.Anything(), Single():
                return written.plain
            case shapes.Anything(), Symbols():
                return _symbol(written)
            case shapes.Choice(), Symbols():
                return self._enum(shape, written, others)
            case shapes.Scalar() | shapes.Choice(), Single() | Symbols():
                return self._scalar(shape, written, others)
        return self._converted(shape, written)

    def _converted(self, shape: Shape, written: Type) -> Convert:
        """Leave the conversion of the plain value to the class's library."""
        load = self.of(_PLAIN, written)
        if shape.in_pydantic:
            return load
        return _chain(load, _checked(shapes.from_plain(shape.annotation)))

    # --- Unions -----------------------------------------------------------------------------

    def _branches(self, shape: Shape, written: Union, others: Others) -> Convert:
        names = {
            each: _names((each, *_counterparts(each, others)))
            for each in written.branches
            if isinstance(each, Record | Symbols)
        }
        twins = twins_of(written) if isinstance(shape, shapes.Anything) else []
        loads = []
        for branch in written.branches:
            rivals = [name for each in names if each is not branch for name in names[each]]
            load = self.of(shape, branch, others, rivals)
            is_twin = branch in twins
            loads.append(
                _chain(load, partial(Branch.named, type_name(branch))) if is_twin else load
            )
        if (split := written.split) is not None:

            def load_branch(raw: object) -> object:
                index, inner = split(raw)
                return loads[index](inner)

            return load_branch
        null, other = loads if is_null(written.branches[0]) else loads[::-1]
        if null is other is unchanged:
            return unchanged
        return lambda raw: null(raw) if raw is None else other(raw)

    def _member(
        self, members: list[Shape], written: Type, others: Others, rivals: Collection[str]
    ) -> Convert:
        """Choose among the members of the application's union."""
        classes = [each for each in members if isinstance(each, shapes.Class)]
        if classes and isinstance(written, Record):
            name, tagged = shapes.discriminator_of(classes) or ("", {})
            if name in written.fields:  # release 0.3.0 wrote the first branch with such fields
                untagged = [each for each in members if each not in classes]
                return self._by_tag(written.fields[name], tagged, written, others, untagged)
        names = _names(others)
        ranked = [
            (rank, each)
            for each in members
            if (rank := _fit(each, written, names, others))[0] < Fit.NONE
            and not (each in classes and _is_rival(each, rank[0], rivals))
        ]
        # An enum with a branch of its own is the last resort for the text of another branch.
        ranked.sort(key=lambda pair: (_is_rival(pair[1], pair[0][0], rivals), pair[0]))
        if not ranked or ranked[0][0][0] is not Fit.EXACT:
            self.has_gaps |= len(ranked) != 1
        if not ranked:
            expected = " or ".join(_described(each) for each in members)
            return failing(f"expected {expected}, but got {type_name(written)}")
        best = [each for rank, each in ranked if rank == ranked[0][0]]
        if len(best) > 1 and all(each in classes for each in best):
            return _only_one([self.of(each, written, others) for each in best], written)
        tried = best if ranked[0][0][0] is Fit.EXACT else [each for _, each in ranked]
        return _first([self.of(each, written, others) for each in tried])

    def _by_tag(
        self,
        field: Field,
        tagged: dict[Any, shapes.Class],
        written: Record,
        others: Others,
        untagged: list[Shape],
    ) -> Convert:
        tag_of = _chain(field.get, self.of(_PLAIN, field.type))
        loads = {tag: self.of(each, written, others) for tag, each in tagged.items()}
        rest = [each for each in untagged if isinstance(each, shapes.Anything | shapes.Entries)]
        otherwise = self.of(rest[0], written) if rest else None

        def load(raw: object) -> object:
            tag = tag_of(raw)
            if chosen := (loads.get(tag) if isinstance(tag, str | int) else None) or otherwise:
                return chosen(raw)
            raise unexpected(f"one of {', '.join(map(repr, loads))}", tag).inside(field.name)

        return load

    # --- Records and containers -------------------------------------------------------------

    def _record(
        self,
        shape: Shape,
        written: Record,
        others: Others,
        steps_of: Callable[[Any, Record, Others], list[_Step]],
    ) -> Convert:
        if (known := self._records.get((shape, written, others))) is not None:
            return known
        steps: list[_Step] = []
        build: Convert = unchanged

        def load(raw: object) -> object:
            values: list[object] = []
            try:
                for _, _, get, convert in steps:
                    values.append(get(raw) if convert is unchanged else convert(get(raw)))
            except SchemaMismatchError as error:
                raise error.inside(steps[len(values)][0]) from None
            try:
                return build(values)
            except _CONVERSION_ERRORS as error:
                raise SchemaMismatchError(str(error)) from error

        def prepare() -> None:
            nonlocal build
            omissions = self._omissions
            steps.extend(steps_of(shape, written, others))
            build = _builder(shape, [step[1] for step in steps], omits=omissions != self._omissions)

        self._records[shape, written, others] = load
        self.pending.append(prepare)
        return load

    def _or_absent(self, field: Field, load: Convert) -> Convert:
        self._omissions += field.number is not None and isinstance(field.type, Union)
        return _or_else(field, load, lambda: _ABSENT)

    def _plain_fields(self, shape: Shape, written: Record, _: Others) -> list[_Step]:
        inner = shape.value if isinstance(shape, shapes.Entries) else _PLAIN
        steps = []
        for name, field in written.fields.items():
            load = self.of(inner, field.type)
            steps.append((name, name, field.get, self._or_absent(field, load)))
        return steps

    def _class_fields(self, shape: shapes.Class, written: Record, others: Others) -> list[_Step]:
        steps, used = [], set()
        own = {member.names[0] for member in shape.members}
        for member in shape.members:
            names = [member.names[0], *(name for name in member.names if name not in own)]
            field, declared = _source(names, written, others)
            name, key = names[0], member.key or ""
            if field is not None:
                used.add(field.name)
                steps.append((name, key, field.get, self._field(member, field, declared)))
            elif member.key is not None and member.is_required:
                self.has_gaps = True
                if known := next((each for each in declared if each.raw_default), None):
                    load = self._field(member, known, ())
                    steps.append((name, key, _ignoring(known.raw_default), load))
                elif not shape.takes_unknown_fields:
                    steps.append((name, key, unchanged, failing(_MISSING)))
            else:
                self.has_gaps |= member.key is not None and not member.is_excluded
        if shape.takes_unknown_fields:
            unknown = self._plain_fields(_PLAIN, written, ())
            steps[:0] = [step for step in unknown if step[0] not in used]
        return steps

    def _field(self, member: shapes.Member, field: Field, declared: Sequence[Field]) -> Convert:
        shape, others = member.shape, tuple(each.type for each in declared)
        if field.number is None:
            return self.of(shape, field.type, others)
        # In Protobuf, a repeated field and a single one read each other's data.
        members = [each for each in shapes.members_of(shape) if each.cls is not NoneType]
        is_array = isinstance(field.type, Array)
        wants_array = any(isinstance(each, shapes.Items | shapes.Row) for each in members)
        if is_array != wants_array and not isinstance(members[0], shapes.Anything):
            self.has_gaps = True
            if other := next((f for f in declared if isinstance(f.type, Array) != is_array), None):
                return self._relabelled(member, field, other)
        load = self.of(shape, field.type, others)
        if len(members) < len(shapes.members_of(shape)):
            return load
        if not member.is_required:
            return self._or_absent(field, load)
        # A number or text may have lost its presence since. A message never does.
        self.has_gaps |= isinstance(field.type, Union) and shape.cls in (
            bool,
            int,
            float,
            str,
            bytes,
        )
        if other := next((each for each in declared if not isinstance(each.type, Union)), None):
            default = _chain(_ignoring(other.raw_default), self.of(shape, other.type))
            return _or_else(field, load, partial(default, None))
        return load

    def _relabelled(self, member: shapes.Member, field: Field, other: Field) -> Convert:
        if isinstance(field.type, Array):
            load = self.of(member.shape, field.type.item)
            absent = self._field(member, other, ())
            default = _ignoring(other.raw_default)
            return lambda raw: load(raw[-1]) if raw else absent(default(raw))
        load = self.of(member.shape, Array(branches_of(field.type)[-1]))
        has_presence = isinstance(field.type, Union)
        return lambda raw: load([raw] if (raw is not None if has_presence else raw) else [])

    def _array(self, shape: Shape, written: Array, others: Others) -> Convert:
        cls = shape.cls or list
        if isinstance(shape, shapes.Row):
            loads = [self.of(each, written.item, others) for each in shape.items]

            def load_row(raw: Sequence[object]) -> object:
                if len(raw) != len(loads):
                    raise unexpected(f"{len(loads)} items", len(raw))
                return tuple(load(each) for load, each in zip(loads, raw, strict=True))

            return load_row
        item = shape.item if isinstance(shape, shapes.Items) else _PLAIN
        load = self.of(item, written.item, others)

        def load_items(raw: Sequence[object]) -> object:
            values: list[object] = []
            try:
                values.extend(map(load, raw))
            except SchemaMismatchError as error:
                raise error.inside(len(values)) from None
            return values

        convert = list if load is unchanged else load_items
        return convert if cls is list else _chain(convert, _checked(cls))

    def _map(self, shape: Shape, written: Map, others: Others) -> Convert:
        key, value = (
            (shape.key, shape.value) if isinstance(shape, shapes.Entries) else (_PLAIN,) * 2
        )
        load_key, load = self._key(key, written.key), self.of(value, written.value, others)

        def load_entries(raw: Any) -> object:
            values = {}
            try:
                for name in raw:
                    values[load_key(name)] = load(raw[name])
            except SchemaMismatchError as error:
                raise error.inside(str(name)) from None
            return values

        return dict if load_key is load is unchanged else load_entries

    def _key(self, shape: Shape, written: Single) -> Convert:
        """A key that is not text is written as in JSON."""
        if fit(shape, written)[0] <= Fit.SIMILAR:
            return self.of(shape, written)
        text = unchanged if written.python is str else lambda key: str(key).lower()
        if isinstance(shape, shapes.Anything):
            return text
        convert = _checked(shapes.from_key(shape.annotation))

        def load(raw: object) -> object:
            try:
                return convert(text(raw))
            except SchemaMismatchError:
                if shape.in_pydantic:
                    return text(raw)
                raise

        return load

    # --- Scalars ----------------------------------------------------------------------------

    def _enum(self, shape: shapes.Choice, written: Symbols, others: Others) -> Convert:
        values = dict(numbered(shape, written))
        self.has_gaps |= not values.keys() >= set(written.numbers.values())
        for other in (each for each in others if isinstance(each, Symbols)):
            known = dict(numbered(shape, other))
            if other.is_numbered:
                values = known | values
            elif other.default is not None and len(known) == len(other.numbers):
                missing = (n for name, n in written.numbers.items() if name not in other.numbers)
                values = dict.fromkeys(missing, known[other.numbers[other.default]]) | values
        otherwise = self._converted(shape, written)
        return lambda raw: values[raw] if raw in values else otherwise(raw)

    def _scalar(self, shape: Shape, written: Single | Symbols, others: Others) -> Convert:
        if (load := _direct(shape, written)) is not None:
            return load
        is_text = shape.cls in shapes.RICH_TYPES and type_name(written) == "string"
        self.has_gaps |= not is_text and not is_null(written)
        for other in others:
            if _reinterprets(other, written) and fit(shape, other)[0] <= Fit.SIMILAR:
                return _chain(_cast_to(other), self._pair(shape, other, ()))
        if isinstance(written, Single) and shape.cls is str and written.python in shapes.RICH_TYPES:
            return _chain(written.plain, _text)
        return self._converted(shape, written)


_MISSING: Final = "it is missing in the record, and the class has no default for it"


def _direct(shape: Shape, written: Single | Symbols) -> Convert | None:  # noqa: PLR0911
    """Return the conversion of a scalar if the format defines one."""
    cls = shape.cls
    if isinstance(written, Symbols):
        return unchanged if cls is int and written.is_numbered else None
    if isinstance(shape, shapes.Choice):
        values = {
            plain: each for (kind, plain), each in shape.values.items() if kind is written.raw
        }
        if not values or written.load is not unchanged:
            return None
        otherwise = (
            unchanged if shape.in_pydantic else _checked(shapes.from_plain(shape.annotation))
        )
        return lambda raw: values[raw] if raw in values else otherwise(raw)
    if cls is written.python:
        return _checked(written.load)
    if cls is UUID and written.name == "uuid":
        return _checked(shapes.from_plain(UUID))
    if cls is written.raw:  # the reader ignores a logical type
        return unchanged
    if (convert := _PROMOTIONS.get((written.python, cls))) is not None:
        return _chain(_checked(written.load), _checked(convert))
    return None


def _whole(number: float | Decimal) -> int:
    if number != int(number):
        raise ValueError(f"expected an integer, but got {number}")
    return int(number)


_PROMOTIONS: Final[dict[tuple[type, type], Convert]] = {
    (int, float): float,
    (str, bytes): str.encode,
    (str, bytearray): lambda text: bytearray(text.encode()),
    (bytes, str): bytes.decode,
    (float, int): _whole,
    (Decimal, int): _whole,
}


def _text(value: object) -> object:
    return f"{value:f}" if isinstance(value, Decimal) else msgspec.to_builtins(value)


def _symbol(written: Symbols) -> Convert:
    names = {number: name for name, number in reversed(written.numbers.items())}

    def load(raw: int) -> object:
        if raw not in names and not written.is_numbered:
            raise SchemaMismatchError(f"the index is {raw}, but there are {len(names)} symbols")
        return names.get(raw, raw)

    return load


def _encoding(kind: Type) -> str:
    if isinstance(kind, Symbols):
        return "varint" if kind.is_numbered else ""
    return kind.encoding if isinstance(kind, Single) else ""


def _reads(other: Type, written: Type) -> bool:
    return _encoding(other) == _encoding(written) != ""


def _is_logical(kind: Type) -> bool:
    return isinstance(kind, Single) and kind.base not in ("", kind.name)


def _reinterprets(other: Type, written: Type) -> bool:
    """Whether a raw value takes the meaning of another version; days never become milliseconds."""
    if not _is_logical(written):
        return _reads(other, written)
    is_fraction = _encoding(written) == "long" and isinstance(other, Single) and other.raw is float
    return is_fraction or (_reads(other, written) and not _is_logical(other))


def _cast_to(other: Type) -> Convert:
    """Return the conversion to a raw value of a type that reinterprets another."""
    if not isinstance(other, Single):
        return int
    if other.python is not Decimal:
        return other.raw

    def decimal(raw: bytes) -> bytes:
        """Any bytes are some number, so only the precision can tell that they were not one."""
        if not raw:
            raise ValueError("expected a decimal, but got no bytes")
        other.store(other.load(raw))
        return raw

    return _checked(decimal)


def _fit(shape: Shape, written: Type, names: list[str], others: Others) -> tuple[Fit, int]:
    """Return the fit of a member of a union, which is better if a later version promotes to it."""
    rank = fit(shape, written, names)
    if rank[0] is Fit.CONVERTED and any(
        _reinterprets(each, written) and fit(shape, each)[0] is Fit.EXACT for each in others
    ):
        return Fit.PROMOTED, 1
    return rank


def _names(kinds: Others) -> list[str]:
    return [each.name for each in kinds if isinstance(each, Record | Symbols)]


def _counterparts(written: Type, others: Others) -> Others:
    """Return the types of other versions that correspond to one that is not a union."""
    branches = [branch for other in others for branch in branches_of(other)]
    if not isinstance(written, Record | Symbols) or _encoding(written):
        return tuple(dict.fromkeys(branches))
    names, found = {short_name(written.name)}, []
    for each in reversed(branches):
        if not isinstance(each, Record | Symbols) or type(each) is not type(written):
            continue
        if not names.isdisjoint(map(short_name, (each.name, *each.aliases))):
            names.add(short_name(each.name))
            found.append(each)
    return tuple(dict.fromkeys(reversed(found)))


def _source(names: list[str], written: Record, others: Others) -> tuple[Field | None, list[Field]]:
    """Return the writer's field for a member with these names, and its fields in other versions."""
    field = next((written.fields[name] for name in names if name in written.fields), None)
    names, declared = list(names), []
    for other in (each for each in others if isinstance(each, Record)):
        if (found := next(filter(None, map(other.fields.get, names)), None)) is None:
            continue
        declared.append(found)
        names += (alias for alias in found.aliases if alias not in names)
        field = field or next(
            (
                each
                for each in written.fields.values()
                if (each.name in names if each.number is None else each.number == found.number)
            ),
            None,
        )
    if field is not None and field.number is not None:
        declared = [each for each in declared if each.number == field.number]
    return field, declared


def _described(shape: Shape) -> str:
    return (
        "null" if shape.cls is NoneType else getattr(shape.cls, "__name__", str(shape.annotation))
    )


def _builder(shape: Shape, keys: list[str], *, omits: bool) -> Convert:
    """Return the function that builds a value from the list of its fields."""
    build, cls = shape.build if isinstance(shape, shapes.Class) else unchanged, shape.cls
    if omits or "" in keys:
        return lambda values: build(
            {k: v for k, v in zip(keys, values, strict=True) if k and v is not _ABSENT}
        )
    if (
        isinstance(shape, shapes.Class)
        and shape.takes_positions
        and len(keys) == len(shape.members)
    ):
        return lambda values: cls(*values)
    return lambda values: build(dict(zip(keys, values)))  # noqa: B905 -- strict takes time


def _or_else(field: Field, load: Convert, absent: Callable[[], object]) -> Convert:
    """Return ``load``, extended for a Protobuf field that may be absent."""
    if field.number is None or not isinstance(field.type, Union):
        return load
    return lambda raw: absent() if raw is None else load(raw)


def _ignoring(supply: Any) -> Convert:
    return lambda _: supply()


def _chain(first: Convert, second: Convert) -> Convert:
    if first is unchanged or second is unchanged:
        return second if first is unchanged else first
    return lambda value: second(first(value))


def _is_rival(member: Shape, level: Fit, rivals: Collection[str]) -> bool:
    """Return whether a member belongs to another branch of the writer's union."""
    return level is not Fit.EXACT and is_named(member, rivals)


def _checked(convert: Convert) -> Convert:
    """Return a conversion that raises nothing but a mismatch for an unsuitable value."""

    def checked(value: object) -> object:
        try:
            return convert(value)
        except SchemaMismatchError:
            raise
        except _CONVERSION_ERRORS as error:
            raise SchemaMismatchError(str(error) or f"{value!r:.60} is out of range") from error

    return unchanged if convert is unchanged else checked


def _first(loads: list[Convert]) -> Convert:
    def load(raw: object) -> object:
        for each in loads[1:] and loads:
            with suppress(SchemaMismatchError):
                return each(raw)
        return loads[0](raw)

    return loads[0] if len(loads) == 1 else load


def _only_one(loads: list[Convert], written: Type) -> Convert:
    def load(raw: object) -> object:
        values = []
        for each in loads:
            with suppress(SchemaMismatchError):
                values.append(each(raw))
        if len(values) > 1:
            classes = " and ".join(type(each).__name__ for each in values)
            raise SchemaMismatchError(
                f"the record {type_name(written)} fits both {classes}; name the classes like the "
                "schema's records"
            )
        return values[0] if values else loads[0](raw)

    return load
