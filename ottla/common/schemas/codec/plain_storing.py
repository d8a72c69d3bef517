"""Builds the function that converts dictionaries, lists and scalars to the raw values of a schema.

A plain value has no declared type, so the schema alone decides. In a union, it goes into a branch
of its own type before one that converts it. A dictionary that fits several records equally must
name its record. Avro's ``{"string": "a"}`` selects a branch, too.
"""

import math
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from decimal import Decimal
from functools import cache, lru_cache
from operator import itemgetter
from typing import Any, Final

from msgspec import NODEFAULT

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import (
    DecodingLimitError,
    SchemaMismatchError,
    failing,
    listed,
    masked,
    unexpected,
)
from ottla.common.schemas.codec.schema_types import (
    BRANCH_KEY,
    MAP_BRANCH,
    Array,
    Branch,
    Field,
    Map,
    Record,
    Single,
    Symbols,
    Type,
    Union,
    is_null,
    labelled_branches,
    short_name,
    type_name,
)
from ottla.common.schemas.codec.shapes import Convert, unchanged

type InstanceStore = Callable[[type, Type], Convert | None]

FAILED_BRANCHES_MAX: Final = 1_000_000
"""Branches of unions that are tried in vain for one value. Nested unions multiply them."""

CLASSES_MAX: Final = 1_000
"""Pairs of a class and a type whose conversions are kept."""

_BRANCH_ORDER: Final = ("boolean", "int", "long", "double", "float", "enum", "string", "uuid")
_INTEGERS: Final = ("int", "long")
_MAPPINGS: Final = (dict, Mapping)  # the first is quick to test
_SEQUENCES: Final = (list, tuple, set, frozenset)


class _Failures(threading.local):
    count = 0


failed_branches: Final = _Failures()
"""The binding resets ``count`` to 0 before it converts a whole value."""


class PlainStores:
    """Builds conversions, which raise :exc:`SchemaMismatchError`.

    ``of_class`` converts the instances of classes among plain values. With ``is_json``, null
    stands for the default of a Protobuf field, as Protobuf's JSON mapping specifies. With
    ``is_quick``, fields take :func:`with_shortcut`.
    """

    def __init__(
        self,
        of_class: InstanceStore,
        *,
        is_key: bool = False,
        is_json: bool = False,
        is_quick: bool = False,
    ) -> None:
        self._of_class: InstanceStore = lru_cache(CLASSES_MAX)(of_class)
        self._is_key = is_key
        self._is_json = is_json
        self._is_quick = is_quick
        self._built: dict[Type, Convert] = {}

    def of(self, target: Type) -> Convert:
        """Return the conversion to a type."""
        if target not in self._built:
            self._built[target] = self._build(target)
        return self._built[target]

    def key(self, target: Single) -> Convert:
        """Return the conversion of a map's key. One that is not text is written as in JSON."""

        def store(key: object) -> object:
            if target.python is bool and key in ("true", "false"):
                return key == "true"
            if type(key) is not target.python:
                with suppress(TypeError):
                    (key,) = shapes.to_plain({key: None})
            return target.store(key)

        return store

    def _build(self, target: Type) -> Convert:
        match target:
            case Single():
                return self._single(target)
            case Symbols():
                return self._symbol(target)
            case Union():
                return self._union(target)
            case Record():
                return self._only(_MAPPINGS, self._record(target), target)
            case Array():
                store = array_store(self.of(target.item), is_key=self._is_key)
                return self._only(_SEQUENCES, store, target)
        store = map_store(self.key(target.key), self.of(target.value), target, is_key=self._is_key)
        return self._only(_MAPPINGS, store, target)

    def _only(self, classes: Any, store: Convert, target: Type) -> Convert:
        expected = "an array" if isinstance(target, Array) else "an object"
        expected += f" ({short_name(target.name)})" if isinstance(target, Record) else ""

        def checked(value: object) -> object:
            if isinstance(value, classes):
                return store(value)
            return self._other(value, target, unexpected(expected, value))

        return checked

    def _other(self, value: object, target: Type, mismatch: SchemaMismatchError) -> object:
        """Convert a value that may not be plain, such as an enum or a dataclass."""
        if type(value).__module__ == "builtins" or isinstance(value, shapes.RICH_TYPES):
            raise mismatch from None
        if hasattr(value, "get_secret_value"):
            raise masked(value) from None
        if not isinstance(value, tuple) and (store := self._of_class(type(value), target)):
            return store(value)
        try:
            plain = shapes.to_plain(value)
        except TypeError:
            raise mismatch from None
        if type(plain) is type(value):
            raise mismatch from None
        return self.of(target)(plain)

    def _single(self, target: Single) -> Convert:
        convert = target.store

        def store(value: object) -> object:
            try:
                return convert(value)
            except SchemaMismatchError as mismatch:
                return self._other(value, target, mismatch)

        return store

    def _symbol(self, target: Symbols) -> Convert:
        numbers = target.numbers
        expected = f"one of {listed(list(numbers))}"

        def store(value: object) -> object:
            if isinstance(value, str) and value in numbers:
                return numbers[value]
            if target.is_numbered and type(value) in (int, str):
                with suppress(ValueError):
                    number = int(str(value))
                    if number in numbers.values() or (target.is_open and abs(number) < 2**31):
                        return number
            return self._other(value, target, unexpected(expected, value))

        return store

    def _record(self, target: Record) -> Convert:
        @cache  # on first use, because a record may contain itself
        def prepared() -> tuple[
            dict[str, tuple[str, type | None, Convert]], dict[str, Convert], Any
        ]:
            fields = target.fields.values()
            stores = {each.json_name: (each.name, *self._field(each)) for each in fields}
            stores |= {each.name: (each.name, *self._field(each)) for each in fields}
            stores.pop("", None)
            defaults = {
                each.name: default_store(each, self) for each in fields if each.number is None
            }
            return stores, defaults, check_oneofs(target)

        def store(value: Mapping[Any, object]) -> object:
            stores, defaults, check = prepared()
            raw: dict[str, object] = {}
            try:
                for key, item in value.items():
                    if key not in stores:
                        _check_branch_key(key, item, target)
                        continue
                    name, native, convert = stores[key]
                    if name in raw:
                        raise SchemaMismatchError(f"{name} is given under two names")  # noqa: TRY301
                    raw[name] = item if type(item) is native else convert(item)
                if len(raw) < len(target.fields):
                    for key, default in defaults.items():
                        if key not in raw:
                            raw[key] = default(None)
            except SchemaMismatchError as error:
                raise error.inside(str(key)) from None
            return raw if check is None else check(raw)

        return store

    def _field(self, field: Field) -> tuple[type | None, Convert]:
        store = strict = self.of(field.type)
        if self._is_json and field.number is not None and not isinstance(field.type, Union):
            store = lambda value: None if value is None else strict(value)  # noqa: E731
        return with_shortcut(store, field.type) if self._is_quick else (None, store)

    def _union(self, target: Union) -> Convert:
        has_map = any(isinstance(each, Map) for each in target.branches)
        if target.split is None and (not has_map or target.joins == [unchanged, unchanged]):
            return self._optional(target)
        stores = [self.of(each) for each in target.branches]
        labels = {each.base for each in labelled_branches(target)} if self._is_json else set()
        return _Branches(target, stores, labels, self._other).store

    def _optional(self, target: Union) -> Convert:
        index = int(is_null(target.branches[0]))
        inner, join = self.of(target.branches[index]), target.joins[index]
        wrapper = {_label(target.branches[index])}
        has_null = getattr(target.branches[index], "name", "") == "google.protobuf.Value"
        null = self.of(target.branches[1 - index]) if target.is_nan_null else None

        def store(value: Any) -> object:
            if value is None and not has_null:
                return null and null(None)
            try:
                return join(inner(value))
            except SchemaMismatchError:
                if null and self._is_nan(value):
                    return None
                if not isinstance(value, Mapping) or value.keys() != wrapper or join is unchanged:
                    raise
            return join(inner(*value.values()))

        return store

    def _is_nan(self, value: object) -> bool:
        if isinstance(value, str):
            return self._is_json and value == "NaN"
        return isinstance(value, float) and math.isnan(value)


class _Branches:
    """Chooses the branch of a union."""

    def __init__(
        self,
        union: Union,
        stores: list[Convert],
        labels: set[str],
        other: Callable[[object, Type, SchemaMismatchError], object],
    ) -> None:
        self._union = union
        self._stores = stores
        self._labels = labels
        self._other = other
        self._by_name = {_label(each): index for index, each in enumerate(union.branches)}
        self._order = sorted(range(len(stores)), key=lambda index: _rank(union.branches[index]))
        self._fraction_order = sorted(
            self._order, key=lambda index: getattr(union.branches[index], "base", "") in _INTEGERS
        )
        """``5.0`` becomes an integer only if no other branch takes it."""

    def store(self, value: object) -> object:
        errors: list[SchemaMismatchError] = []
        if isinstance(value, Mapping):
            groups = self._for_mapping(value)
        elif isinstance(value, _SEQUENCES) or _is_scalar(value):
            own = [index for index in self._order if self._python(index) is type(value)]
            order = self._fraction_order if isinstance(value, float | Decimal) else self._order
            groups = [[(index, value)] for index in dict.fromkeys(own + order)]
        else:
            return self._other(value, self._union, self._mismatch(value, errors))
        for group in groups:
            fitting = [pair for each in group if (pair := self._attempt(*each, errors))]
            if fitting:
                index, raw = fitting[0] if len(fitting) == 1 else self._named(value, fitting)
                return self._union.joins[index](raw)
        raise self._mismatch(value, errors)

    def _python(self, index: int) -> type | None:
        branch = self._union.branches[index]
        return str if isinstance(branch, Symbols) else getattr(branch, "python", None)

    def _for_mapping(self, value: Mapping[Any, object]) -> list[list[tuple[int, object]]]:
        branches = self._union.branches
        records = {index: each for index, each in enumerate(branches) if isinstance(each, Record)}
        name = value.name if isinstance(value, Branch) else value.get(BRANCH_KEY)
        if isinstance(value, Branch) and name == MAP_BRANCH:
            return [[(i, value) for i, each in enumerate(branches) if isinstance(each, Map)]]
        if named := [
            i for i, each in records.items() if name in (each.name, short_name(each.name))
        ]:
            return [[(index, value) for index in named]]
        complete = [i for i, each in records.items() if each.fields.keys() == value.keys()]
        groups = [
            complete,
            *([index] for index in self._order if index not in records),
            [index for index in records if index not in complete],
        ]
        attempts: list[list[tuple[int, object]]] = [[(i, value) for i in each] for each in groups]
        if len(value) == 1:
            ((key, item),) = value.items()
            is_label = key in self._labels and isinstance(item, str)
            selected = [(self._by_name[key], item)] if key in self._by_name else []
            attempts.insert(0 if is_label else len(attempts), selected)
        return attempts

    def _attempt(
        self, index: int, value: object, errors: list[SchemaMismatchError]
    ) -> tuple[int, object] | None:
        try:
            return index, self._stores[index](value)
        except DecodingLimitError:
            raise
        except SchemaMismatchError as error:
            if not is_null(self._union.branches[index]):
                errors.append(error)
        failed_branches.count += 1
        if failed_branches.count > FAILED_BRANCHES_MAX:
            raise DecodingLimitError("too many branches of unions do not fit")
        return None

    def _named(self, value: Any, fitting: list[tuple[int, object]]) -> tuple[int, object]:
        """Return the record whose name is the value of a field, as with a tag."""
        names = [type_name(self._union.branches[index]) for index, _ in fitting]
        texts = {each.lower() for each in value.values() if isinstance(each, str)}
        named = [
            pair
            for pair, name in zip(fitting, names, strict=True)
            if short_name(name).lower() in texts
        ]
        if len(named) != 1:
            raise SchemaMismatchError(
                f"the value fits each of the records {listed(names)}; add "
                f'"{BRANCH_KEY}": "{names[-1]}" to select one'
            )
        return named[0]

    def _mismatch(self, value: object, errors: list[SchemaMismatchError]) -> SchemaMismatchError:
        if len(errors) == 1 or any(error.field for error in errors):
            return max(errors, key=lambda error: (error.field.count("."), bool(error.field)))
        return unexpected(f"one of the types {listed(list(self._by_name))}", value)


def array_store(convert: Convert, *, is_key: bool) -> Convert:
    """Return the conversion of a list, a tuple or a set."""

    def store(value: Any) -> object:
        if is_key and isinstance(value, set | frozenset):
            value = sorted(value, key=shapes.to_plain)
        raw: list[object] = []
        try:
            raw.extend(map(convert, value))
        except SchemaMismatchError as error:
            raise error.inside(len(raw)) from None
        return raw

    return store


def map_store(convert_key: Convert, convert: Convert, target: Map, *, is_key: bool) -> Convert:
    """Return the conversion of a dictionary."""
    finish = target.finish

    def store(value: Mapping[object, object]) -> object:
        raw = {}
        try:
            for key, item in value.items():
                raw[convert_key(key)] = finish(convert(item))
        except SchemaMismatchError as error:
            raise error.inside(str(key)) from None
        if len(raw) < len(value):
            raise SchemaMismatchError("two keys of the dictionary would be written as the same key")
        return dict(sorted(raw.items(), key=itemgetter(0))) if is_key else raw

    return store


def with_shortcut(store: Convert, target: Type) -> tuple[type | None, Convert]:
    """Return the class whose values a field takes as they are, and the conversion of others.

    The library checks those values, without naming the field.
    """
    if isinstance(target, Union) and target.split is None:
        index = int(is_null(target.branches[0]))
        cls, join = with_shortcut(store, target.branches[index])[0], target.joins[index]
        if cls is None or join is unchanged:
            return cls, store
        return None, lambda value: join(value) if type(value) is cls else store(value)
    return target.python if isinstance(target, Single) and target.is_native else None, store


def default_store(field: Field, stores: PlainStores) -> Convert:
    """Return the function that supplies a field without a value. It ignores its argument."""
    if field.default is NODEFAULT:
        return failing("it is missing, and has no default")
    if field.number is not None:
        return lambda _: None
    store = stores.of(field.type)
    return lambda _: store(field.default)


def check_oneofs(target: Record) -> Convert | None:
    """Return the check that at most one field of each ``oneof`` is set, if there is one."""
    groups: dict[str, list[str]] = {}
    for field in target.fields.values():
        groups.setdefault(field.oneof, []).append(field.name)
    groups = {name: fields for name, fields in groups.items() if name and len(fields) > 1}

    def check(raw: dict[str, object]) -> object:
        for name, fields in groups.items():
            if len(given := [each for each in fields if raw.get(each) is not None]) > 1:
                raise SchemaMismatchError(f"only one of {listed(given)} can be set", name)
        return raw

    return check if groups else None


def _check_branch_key(key: object, name: object, target: Record) -> None:
    own = short_name(target.name)
    if key != BRANCH_KEY:
        raise SchemaMismatchError(f"{own} has no such field; it has {listed(list(target.fields))}")
    if short_name(str(name)) != own:
        raise unexpected(target.name, name)


def _label(branch: Type) -> str:
    """Return the name that selects a branch in Avro's JSON."""
    return branch.base if isinstance(branch, Single) else type_name(branch)


def _is_scalar(value: object) -> bool:
    return type(value).__module__ == "builtins" or isinstance(value, shapes.RICH_TYPES)


def _rank(branch: Type) -> int:
    """Exact types come before those that convert text: logical types, and last bytes."""
    name = "enum" if isinstance(branch, Symbols) else type_name(branch)
    if name in _BRANCH_ORDER:
        return _BRANCH_ORDER.index(name)
    return len(_BRANCH_ORDER) + (getattr(branch, "python", None) is bytes)
