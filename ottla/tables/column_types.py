"""The types of columns: which values they hold unchanged, and how they widen to hold more.

Types only ever widen: null to anything, integers to floats or decimals, a struct by more fields,
and anything to JSON text, which holds every value.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Collection
from decimal import Decimal
from functools import lru_cache, partial, reduce
from typing import Any, Final

import msgspec
import pyarrow as pa
from pyarrow import types

from ottla.common.schemas.codec.base import SchemaMismatchError, json_number, unexpected
from ottla.common.schemas.codec.schema_types import BRANCH_KEY, Branch

type Fit = Callable[[Any], Any]

JSON: Final = pa.json_()
NULL: Final = pa.null()
BIG_INTEGER: Final = pa.decimal128(38, 0)

EXACT_FLOAT_MAX: Final = 2**53
"""A float holds every integer up to this."""

DEPTH_MAX: Final = 20
FIELDS_MAX: Final = 1_000
"""Anything deeper or wider becomes JSON text: an object whose keys are data would grow for ever."""

SPARSE_FIELDS_MIN: Final = 64
"""A struct of so many like fields can be a map."""

_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
_SCALARS: Final = (pa.bool_(), pa.string(), pa.int64(), pa.float64(), BIG_INTEGER)
_encode: Final = msgspec.json.Encoder(decimal_format="number").encode


def fields_of(kind: pa.DataType | pa.Schema) -> dict[str, pa.DataType]:
    """Return the types of a struct's or a schema's fields by name."""
    return {field.name: field.type for field in kind}


def inner_types(kind: pa.DataType) -> list[pa.DataType]:
    """Return a type and all types inside it."""
    inner = (inner_types(kind.field(index).type) for index in range(kind.num_fields))
    return [kind, *(each for some in inner for each in some)]


def _mapped(kind: pa.DataType, change: Callable[[pa.DataType], pa.DataType]) -> pa.DataType:
    """Return a type with ``change`` applied to it and to all types inside it."""
    if types.is_struct(kind):
        kind = pa.struct({field.name: _mapped(field.type, change) for field in kind})
    elif types.is_map(kind):
        kind = pa.map_(kind.key_type, _mapped(kind.item_type, change))
    elif _is_list(kind):
        kind = pa.list_(_mapped(kind.value_type, change))
    return change(kind)


def united(one: pa.DataType, other: pa.DataType) -> pa.DataType:  # noqa: PLR0911
    """Return the type for the values of two types. It is ``one`` if that is wide enough."""
    pair = (one, other)
    if other in (one, NULL):
        return one
    if one == NULL:
        return other
    if all(map(types.is_struct, pair)):
        fields = fields_of(one)
        return pa.struct(fields | {f.name: united(fields.get(f.name, NULL), f.type) for f in other})
    if all(map(types.is_map, pair)):
        return pa.map_(one.key_type, united(one.item_type, other.item_type))
    if all(map(types.is_list, pair)):
        return pa.list_(united(one.value_type, other.value_type))
    if all(types.is_integer(each) or each == BIG_INTEGER for each in pair):
        return BIG_INTEGER if pa.uint64() in pair or BIG_INTEGER in pair else pa.int64()
    if all(types.is_integer(each) or types.is_floating(each) for each in pair):
        return pa.float64()
    return pa.binary() if set(pair) == {pa.string(), pa.binary()} else JSON


def widened(kind: pa.DataType, values: list[Any], depth: int = 0) -> pa.DataType:
    """Return a type that holds ``values`` too. It may no longer hold a very large integer."""
    values = [each for each in values if each is not None]
    if kind == JSON or not values:
        return kind

    def are_all(python: type, is_a: Callable[[pa.DataType], bool]) -> bool:
        is_possible = depth < DEPTH_MAX and (kind == NULL or is_a(kind))
        return is_possible and all(isinstance(each, python) for each in values)

    if are_all(dict, types.is_struct):
        fields, items = {} if kind == NULL else fields_of(kind), defaultdict(list)
        for value in values:
            for name, item in value.items():
                items[name].append(item)
        if len(fields.keys() | items.keys()) > max(FIELDS_MAX, len(fields)):
            return JSON
        wider = {n: widened(fields.get(n, NULL), some, depth + 1) for n, some in items.items()}
        return pa.struct(fields | wider)
    if are_all(list, types.is_list):
        inner = NULL if kind == NULL else kind.value_type
        return pa.list_(widened(inner, [item for each in values for item in each], depth + 1))
    return _widened_scalar(kind, values)


def _widened_scalar(kind: pa.DataType, values: list[Any]) -> pa.DataType:
    fit = fitter(kind)
    for value in values:
        try:
            fit(value)
        except SchemaMismatchError:
            candidates = _SCALARS if type(value) in (bool, str, int) else (pa.float64(),)
            kind = united(kind, next((each for each in candidates if fits(each, value)), JSON))
            if kind == JSON or not fits(kind, value):
                return JSON
            fit = fitter(kind)
    return kind


def with_maps(
    fields: pa.StructType, is_sparse: Callable[[int], bool], named: Collection[str]
) -> pa.StructType:
    """Return the fields with maps for objects whose keys are data, such as article numbers.

    ``is_sparse`` gets the bytes that a struct takes in each row.
    An object stays a struct if a key is ``named`` in another case, which only a struct ignores.
    """

    def change(kind: pa.DataType) -> pa.DataType:
        if not types.is_struct(kind) or len(kind) < SPARSE_FIELDS_MIN:
            return kind
        if {n.lower() for n in {*named} - {*kind.names}} & {n.lower() for n in kind.names}:
            return kind
        item = reduce(united, (field.type for field in kind))
        is_alike = JSON not in inner_types(item) or all(field.type == item for field in kind)
        is_map = is_alike and is_sparse(8 * len(inner_types(kind)))
        return pa.map_(pa.string(), item) if is_map else kind

    return pa.struct({field.name: _mapped(field.type, change) for field in fields})


def fits(kind: pa.DataType, value: object) -> bool:
    """Return whether a type holds all of a value."""
    try:
        fitter(kind)(value)
    except SchemaMismatchError:
        return False
    return True


@lru_cache(maxsize=FIELDS_MAX)
def fitter(kind: pa.DataType, *, is_strict: bool = True) -> Fit:
    """Return the function that prepares a decoded value for :func:`array_of`.

    It raises :exc:`SchemaMismatchError` if the value would change. Unless ``is_strict``, it omits
    the fields that a struct lacks, and takes NaN and infinity as text.
    """
    inner = partial(fitter, is_strict=is_strict)
    fit: Fit
    if types.is_struct(kind):
        fit = partial(_struct, {f.name: inner(f.type) for f in kind}, is_strict)
    elif types.is_map(kind):
        fit = partial(_map, inner(kind.item_type))
    elif _is_list(kind):
        fit = partial(_list, inner(kind.value_type))
    elif types.is_floating(kind) and not is_strict:
        fit = partial(_float_or_word, kind)
    else:
        fit = _scalar(kind)
    return lambda value: None if value is None else fit(value)


def array_of(values: list[Any], kind: pa.DataType) -> pa.Array:
    """Return an array of the values that a :func:`fitter` has returned."""
    stored = _mapped(kind, lambda each: pa.string() if each == JSON else each)
    return pa.array(values, stored).view(kind)


def usable(fields: pa.StructType) -> pa.StructType:
    """Return the fields without the types that other programs mishandle.

    Parquet has no empty struct, SQL confuses names that differ only in case, and Arrow's casts
    damage nested nulls.
    """

    def change(kind: pa.DataType) -> pa.DataType:
        if types.is_struct(kind) and not 0 < len({n.lower() for n in kind.names}) == len(kind):
            return JSON
        return pa.string() if kind == NULL else kind

    return pa.struct({f.name: NULL if f.type == NULL else _mapped(f.type, change) for f in fields})


def _is_list(kind: pa.DataType) -> bool:
    return bool(types.is_list(kind) or types.is_large_list(kind))


def _struct(fields: dict[str, Fit], is_strict: bool, value: object) -> object:  # noqa: FBT001
    if not isinstance(value, dict):
        raise unexpected("an object", value)
    if is_strict and not value.keys() <= fields.keys():
        raise SchemaMismatchError("it has no column", next(k for k in value if k not in fields))
    result = {}
    try:
        for name, fit in fields.items():
            result[name] = fit(value.get(name))
    except SchemaMismatchError as error:
        raise error.inside(name) from None
    return result


def _map(fit: Fit, value: object) -> object:
    if not isinstance(value, dict):
        raise unexpected("an object", value)
    return [(key, fit(item)) for key, item in value.items()]


def _list(fit: Fit, value: object) -> object:
    if not isinstance(value, list):
        raise unexpected("an array", value)
    return list(map(fit, value))


def _scalar(kind: pa.DataType) -> Fit:
    if kind == JSON:
        return lambda value: _encode(_for_json(value))
    if types.is_integer(kind):
        low = -(2 ** (kind.bit_width - 1)) if types.is_signed_integer(kind) else 0
        valid = range(low, low + 2**kind.bit_width)
        return lambda value: value if type(value) is int and value in valid else _fail(kind, value)
    if types.is_floating(kind):
        return partial(_float, kind)
    classes: tuple[type, ...] = ()
    if kind in (pa.string(), pa.large_string(), pa.string_view()):
        classes = (str,)
    elif kind in (pa.binary(), pa.large_binary()):
        classes = (bytes, str)
    elif kind == pa.bool_():
        classes = (bool,)
    elif kind != NULL:
        return partial(_converted, kind)
    return lambda value: value if type(value) in classes else _fail(kind, value)


def _float(kind: pa.DataType, value: Any) -> object:
    if type(value) is float or (type(value) is int and abs(value) <= EXACT_FLOAT_MAX):
        return float(value)
    is_fraction = type(value) is Decimal and math.isfinite(value)
    return float(value) if is_fraction else _fail(kind, value)


def _float_or_word(kind: pa.DataType, value: Any) -> object:
    return float(value) if value in _NOT_FINITE else _float(kind, value)


def _converted(kind: pa.DataType, value: object) -> object:
    """Return a time or a decimal. It may be given as text, and a time as a count of its unit."""
    try:
        if type(value) is str:
            # Change capture also ends dates and times without a zone with a Z.
            has_no_zone = types.is_temporal(kind) and not getattr(kind, "tz", None)
            text = value.removesuffix("Z") if has_no_zone else value
            if types.is_time(kind):
                return pa.scalar(f"1970-01-01T{text}").cast(pa.timestamp(kind.unit)).cast(kind)
            return pa.scalar(text).cast(kind)
        if type(value) not in (bool, float) and (
            type(value) is not Decimal or types.is_decimal(kind)
        ):
            return pa.scalar(value, kind)
    except pa.ArrowException, OverflowError, TypeError:
        pass
    return _fail(kind, value)


def _fail(kind: pa.DataType, value: object) -> object:
    raise unexpected(str(kind), float(value) if type(value) is Decimal else value)


def _for_json(value: object) -> object:
    """Keep what JSON would lose: NaN, infinity, and the branch of a union."""
    if isinstance(value, dict):
        name = {BRANCH_KEY: value.name} if isinstance(value, Branch) else {}
        return name | {key: _for_json(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(_for_json, value))
    return json_number(value, is_single=False) if isinstance(value, float) else value
