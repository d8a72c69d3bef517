"""Builds the function that converts an application's values to the raw values of a schema.

A class is written field by field, and a member of a union into the branch that a reader will take
for that member. Where the types alone do not prove that a value arrives unchanged, as with
validators, :attr:`Stores.needs_proof` tells the caller to read each value back.
"""

from collections.abc import Callable
from contextlib import suppress
from enum import Enum
from functools import partial
from types import NoneType
from typing import Any, Final
from uuid import UUID

import msgspec

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import SchemaMismatchError, failing, listed, unexpected
from ottla.common.schemas.codec.comparing import Comparison
from ottla.common.schemas.codec.loading import loader
from ottla.common.schemas.codec.matching import Fit, fit, is_named, numbered
from ottla.common.schemas.codec.plain_storing import (
    PlainStores,
    array_store,
    check_oneofs,
    default_store,
    map_store,
    with_shortcut,
)
from ottla.common.schemas.codec.schema_types import (
    Array,
    Map,
    Record,
    Reread,
    Single,
    Symbols,
    Type,
    Union,
    branches_of,
    type_name,
)
from ottla.common.schemas.codec.shapes import Convert, Shape, unchanged

type _Step = tuple[str, Convert, type | None, Convert]
"""A field's name and getter, the class whose values need no conversion, and the conversion."""


class Stores:
    """Builds the conversion of one type. ``is_key`` sorts sets and maps, so that equal keys match.

    The conversion rejects a value whose class is not the declared one, unless ``is_lenient``.
    ``reread`` is that of :func:`instance_store`. ``plain`` converts the values without a type.
    """

    def __init__(
        self,
        reread: Reread,
        *,
        is_key: bool = False,
        is_lenient: bool = False,
        plain: PlainStores | None = None,
    ) -> None:
        self.needs_proof = is_lenient
        self.omitted: Final[set[tuple[type, str]]] = set()
        """Fields with untyped parts that are not written, each with its class."""
        self._is_key = is_key
        self._is_lenient = is_lenient
        self._plain = plain or PlainStores(
            partial(instance_store, reread, is_key=is_key), is_key=is_key
        )
        self._records: dict[tuple[Shape, Record], Convert] = {}
        self._pending: list[Callable[[], None]] = []

    def build(self, shape: Shape, target: Type) -> Convert:
        """Return the conversion, which raises :exc:`SchemaMismatchError`."""
        store = self._of(shape, target)
        while self._pending:
            self._pending.pop()()
        return store

    def _of(self, shape: Shape, target: Type) -> Convert:
        self.needs_proof |= shape.has_rules
        if isinstance(shape, shapes.Anything):
            return self._plain.of(target)
        if isinstance(shape, shapes.Wrapper):
            store, unwrap = self._of(shape.inner, target), shape.unwrap
            if unwrap is unchanged:
                return store
            return self._declared(shape, target, lambda value: store(unwrap(value)))
        if isinstance(shape, shapes.Either) or isinstance(target, Union):
            return self._union(shapes.members_of(shape), target)
        if (
            isinstance(shape, shapes.Class)
            and isinstance(target, Record)
            and not (shape.is_array or shape.writes_itself)
        ):
            return self._record(shape, target)
        return self._declared(shape, target, self._pair(shape, target))

    def _declared(self, shape: Shape, target: Type, store: Convert) -> Convert:
        cls = shape.cls
        if cls is None or type(shape) is Shape:
            return store
        otherwise = self._undeclared([shape], target)
        return lambda value: store(value) if type(value) is cls else otherwise(value)

    def _undeclared(self, members: list[Shape], target: Type) -> Convert:
        if self._is_lenient:
            return self._plain.of(target)
        expected = " or ".join(
            str(getattr(each.cls, "__name__", each.annotation)) for each in members
        )

        def reject(value: object) -> object:
            raise unexpected(expected, value)

        return reject

    def _pair(self, shape: Shape, target: Type) -> Convert:
        match shape, target:
            case shapes.Scalar(), Single():
                return self._scalar(shape.cls, target)
            case shapes.Choice(), Single() | Symbols():
                return self._choice(shape, target)
            case shapes.Items(), Array():
                return array_store(self._of(shape.item, target.item), is_key=self._is_key)
            case shapes.Row(), Array():
                return _row([self._of(each, target.item) for each in shape.items])
            case shapes.Entries(), Map():
                key, value = self._key(shape.key, target.key), self._of(shape.value, target.value)
                return map_store(key, value, target, is_key=self._is_key)
        return self._converted(target)

    def _converted(self, target: Type) -> Convert:
        """Leave the conversion to a plain value to the class's library."""
        self.needs_proof = True
        store = self._plain.of(target)

        def convert(value: object) -> object:
            try:
                plain = shapes.to_plain(value)
            except (TypeError, ValueError) as error:
                raise SchemaMismatchError(str(error)) from None
            return store(plain)

        return convert

    def _union(self, members: list[Shape], target: Type) -> Convert:
        stores = [(member, self._branch(member, members, target)) for member in members]
        by_class = {member.cls: store for member, store in reversed(stores) if member.cls}
        # Literals, and members such as list[int] and list[str], are told apart by their values.
        shared = [member.cls for member in members]
        if len(by_class) < len(members):
            by_class = {cls: store for cls, store in by_class.items() if shared.count(cls) == 1}
        otherwise = self._undeclared(members, target)

        def by_value(value: object) -> object:
            errors = []
            for member, store in stores:
                if shapes.declares(member, value) or type(member) in (Shape, shapes.Anything):
                    try:
                        return store(value)
                    except SchemaMismatchError as error:
                        errors.append(error)
            if errors:
                raise errors[0]
            return otherwise(value)

        return lambda value: by_class.get(type(value), by_value)(value)

    def _branch(self, member: Shape, members: list[Shape], target: Type) -> Convert:
        """Return the conversion of one member of a union."""
        if isinstance(member, shapes.Anything | shapes.Wrapper):
            return self._of(member, target)
        branches = branches_of(target)
        rivals = [each for each in members if each is not member and type(each) is shapes.Class]
        ranked = sorted(
            (rank, type_name(branch) == "float", index)
            for index, branch in enumerate(branches)
            if (rank := fit(member, branch))[0] < Fit.NONE
            and (rank[0] is Fit.EXACT or not any(is_named(r, [type_name(branch)]) for r in rivals))
        )
        if not ranked:
            name = "None" if member.cls is type(None) else str(member.annotation)
            types = listed([type_name(each) for each in branches])
            return failing(f"{name} has no place in the schema, which allows only {types} here")
        best = [index for rank, _, index in ranked if rank == ranked[0][0]]
        if ranked[0][0][0] is Fit.CONVERTED and len(best) > 1:
            return self._converted(target)
        stores = []
        for index in best:
            rank = fit(member, branches[index])
            self.needs_proof |= any(
                each is not member and fit(each, branches[index]) <= rank for each in members
            )
            store = self._of(member, branches[index])
            if isinstance(member, shapes.Scalar):  # its class has selected it
                store = self._pair(member, branches[index])
            join = target.joins[index] if isinstance(target, Union) else unchanged
            stores.append(store if join is unchanged else _joined(store, join))
        if len(best) > 1 and isinstance(member, shapes.Class):
            return _only_one(stores, [type_name(branches[index]) for index in best])
        return stores[0] if len(stores) == 1 else _first(stores)

    def _record(self, shape: shapes.Class, target: Record) -> Convert:
        if (known := self._records.get((shape, target))) is not None:
            return known
        steps: list[_Step] = []
        cls, check, is_open = shape.cls, check_oneofs(target), shape.takes_unknown_fields
        otherwise = self._undeclared([shape], target)

        def store(value: Any) -> object:
            if type(value) is not cls:
                return otherwise(value)
            if is_open and getattr(value, "__pydantic_extra__", None):
                return self._plain.of(target)(shapes.to_plain(value))
            raw = {}
            try:
                for name, get, native, convert in steps:
                    item = get(value)
                    raw[name] = item if type(item) is native else convert(item)
            except SchemaMismatchError as error:
                raise error.inside(name) from None
            except AttributeError as error:
                raise SchemaMismatchError(str(error), name) from None
            return raw if check is None else check(raw)

        self._records[shape, target] = store
        self._pending.append(lambda: steps.extend(self._steps(shape, target)))
        return store

    def _steps(self, shape: shapes.Class, target: Record) -> list[_Step]:
        steps: list[_Step] = []
        known = {each.json_name: each for each in target.fields.values()} | target.fields
        own = {member.names[0] for member in shape.members}
        omits_defaults = getattr(getattr(shape.cls, "__struct_config__", 0), "omit_defaults", False)
        missing = dict(target.fields)
        for member in shape.members:
            names = [member.names[0], *(name for name in member.names if name not in own)]
            field = next(filter(None, map(known.get, names)), None)
            if member.is_excluded or (field is None and omits_defaults and not member.is_required):
                self.needs_proof = True
                if _has_untyped_parts(member.shape):
                    self.omitted.add((shape.cls, member.name))
            elif field is None:
                reason = f"{target.name} has no such field; it has {listed(list(target.fields))}"
                steps.append((names[0], unchanged, None, failing(reason)))
            else:
                missing.pop(field.name, None)
                self.needs_proof |= field.name not in names
                get = member.get
                if member.has_serializer:
                    get = partial(shapes.serialized_field, member=member)
                    store = self._converted(field.type)
                else:
                    store = self._of(member.shape, field.type)
                if member.default is msgspec.UNSET:
                    store = _unless_unset(store, default_store(field, self._plain))
                    self.needs_proof = True
                is_quick = not self._is_lenient and _is_native(member, field.type)
                native, store = with_shortcut(store, field.type) if is_quick else (None, store)
                steps.append((field.name, get, native, store))
        for name, field in missing.items():
            if field.number is None:
                steps.append((name, unchanged, None, default_store(field, self._plain)))
        return steps

    def _key(self, shape: Shape, target: Single) -> Convert:
        """A key that is not text is written as in JSON."""
        if fit(shape, target)[0] <= Fit.SIMILAR and not isinstance(shape, shapes.Either):
            return self._of(shape, target)
        store = self._plain.key(target)
        if isinstance(shape, shapes.Anything):
            return store
        self.needs_proof |= shape.cls not in (int, UUID)
        return self._declared(shape, target, store) if shape.cls in (int, UUID) else store

    def _choice(self, shape: shapes.Choice, target: Single | Symbols) -> Convert:
        plain = self._plain.of(target)
        if isinstance(target, Symbols):
            pairs = numbered(shape, target)
            self.needs_proof |= len(dict(pairs)) < len(pairs)
            numbers = {value: number for number, value in pairs}
            convert: Convert = lambda value: numbers[value] if value in numbers else plain(value)  # noqa: E731
        else:
            self.needs_proof |= any(cls is not target.python for cls, _ in shape.values)
            convert = lambda value: plain(value.value if isinstance(value, Enum) else value)  # noqa: E731
        if shape.cls is not None:
            return convert
        otherwise = self._undeclared([shape], target)
        return lambda value: convert(value) if shapes.declares(shape, value) else otherwise(value)

    def _scalar(self, cls: type, target: Single) -> Convert:
        store = target.store
        if cls is target.python or (cls is UUID and target.python is str):
            return store
        self.needs_proof = True
        if cls is str and target.python is bytes:
            return lambda text: store(text.encode(errors="replace"))
        if cls is bytes and target.python is str:
            return lambda data: store(data.decode(errors="replace"))
        if cls in shapes.RICH_TYPES and target.python is str:
            return lambda value: store(msgspec.to_builtins(value))
        return store


def instance_store(reread: Reread, cls: type, target: Type, *, is_key: bool) -> Convert | None:
    """Return the conversion of a class that occurs among plain values, if it has fields.

    No type leads to such an instance, so it is read back on its own where it needs proof.
    """
    shape = shapes.shape_of(cls)
    if not isinstance(shape, shapes.Class | shapes.Wrapper):
        return None
    stores = Stores(reread, is_key=is_key)
    store = stores.build(shape, target)
    if not stores.needs_proof:
        return store
    as_read, load = reread(target), loader(shape, target, ())

    def proved(value: object) -> object:
        raw = store(value)
        Comparison(omitted=stores.omitted).check(shape, value, load(as_read(raw)))
        return raw

    return proved


def _has_untyped_parts(shape: Shape) -> bool:
    return any(isinstance(each, shapes.Anything) for _, each in shapes.parts_of(shape))


def _is_native(member: shapes.Member, target: Type) -> bool:
    """Return whether a member declares just the scalar that the field has, with or without null."""
    declared = {each.cls for each in shapes.members_of(member.shape)} - {NoneType}
    stored = {getattr(each, "python", None) for each in branches_of(target)} - {NoneType}
    return declared == stored and not member.has_serializer


def _joined(store: Convert, join: Convert) -> Convert:
    return lambda value: join(store(value))


def _unless_unset(store: Convert, default: Convert) -> Convert:
    return lambda value: default(value) if value is msgspec.UNSET else store(value)


def _row(stores: list[Convert]) -> Convert:
    def store(value: tuple[object, ...]) -> object:
        if len(value) != len(stores):
            raise unexpected(f"{len(stores)} items", value)
        return [convert(each) for convert, each in zip(stores, value, strict=True)]

    return store


def _first(stores: list[Convert]) -> Convert:
    def store(value: object) -> object:
        for each in stores:
            with suppress(SchemaMismatchError):
                return each(value)
        return stores[0](value)

    return store


def _only_one(stores: list[Convert], names: list[str]) -> Convert:
    def store(value: object) -> object:
        fitting = []
        for each in stores:
            with suppress(SchemaMismatchError):
                fitting.append(each(value))
        if len(fitting) > 1:
            raise SchemaMismatchError(
                f"{type(value).__name__} fits several of the records {listed(names)}; name the "
                "class like its record"
            )
        return fitting[0] if fitting else stores[0](value)

    return store
