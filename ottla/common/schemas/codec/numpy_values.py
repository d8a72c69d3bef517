"""Replaces the values of numpy and pandas with Python's own, wherever a value contains them.

Neither library is imported here: an application that has such a value has imported it already.
"""

import copy
import sys
from datetime import date, timedelta
from operator import is_
from typing import Any, Final

import msgspec

from ottla.common.schemas.codec.base import SchemaMismatchError, path_to, unexpected
from ottla.common.schemas.codec.json_values import field_names

_PLAIN: Final = frozenset({type(None), bool, int, float, str, bytes})
_FINE_UNITS: Final = ("ns", "ps", "fs", "as")
_NANOSECONDS: Final = "its nanoseconds would be dropped; round it to microseconds"


def is_of_numpy(value: object) -> bool:
    """Return whether numpy or pandas defines the class of a value."""
    return str(type(value).__module__).partition(".")[0] in ("numpy", "pandas")


def without_numpy(value: object) -> Any:
    """Return a copy with Python's values, or the value itself if there is nothing to replace."""
    return _replaced(value, "") if "numpy" in sys.modules else value


def _replaced(value: Any, path: str) -> Any:
    if type(value) in _PLAIN:
        return value
    if isinstance(value, dict):
        return _dictionary(value, path)
    if isinstance(value, list | tuple | set | frozenset):
        items = [_replaced(each, path) for each in value]
        build = getattr(value, "_make", type(value))
        return value if all(map(is_, items, value, strict=False)) else build(items)
    if not is_of_numpy(value):
        return _instance(value, path)
    is_numpy = type(value).__module__.startswith("numpy")
    return _of_numpy(value, path) if is_numpy else _of_pandas(value, path)


def _dictionary(value: Any, path: str) -> Any:
    new = {_replaced(key, path): _replaced(item, path_to(path, key)) for key, item in value.items()}
    if len(new) < len(value):
        raise SchemaMismatchError("two keys would be written as the same key", path)
    if isinstance(value, dict) and all(
        map(is_, (*new, *new.values()), (*value, *value.values()), strict=False)
    ):
        return value
    return new


def _instance(value: Any, path: str) -> Any:
    """Copy an instance without running its validators, also a frozen one."""
    result = value
    assign = msgspec.structs.force_setattr if isinstance(value, msgspec.Struct) else None
    paths = {name: path_to(path, name) for name in field_names(type(value))}
    for name, inner in (paths | {"__pydantic_extra__": path}).items():
        item = getattr(value, name, None)
        if (new := _replaced(item, inner)) is not item:
            result = copy.copy(value) if result is value else result
            (assign or object.__setattr__)(result, name, new)
    return result


def _of_numpy(value: Any, path: str) -> Any:  # noqa: PLR0911
    numpy = sys.modules["numpy"]
    if not isinstance(value, numpy.ndarray | numpy.generic):
        return value
    kind = value.dtype
    if isinstance(value, numpy.ndarray):
        if kind.kind in "biuf" and kind.type is not numpy.longdouble:
            return value.tolist()
        return _replaced(list(value) if value.ndim else value[()], path)
    if kind.names:
        return _dictionary({name: value[name] for name in kind.names}, path)
    if kind.kind in "Mm":
        return None if numpy.isnat(value) else _time(numpy, value, path)
    if kind.type is numpy.longdouble:
        if numpy.isfinite(value) and float(value) != value:
            raise SchemaMismatchError("it has more than 64 bits; convert it to a float", path)
        return float(value)
    return value.item()


def _time(numpy: Any, value: Any, path: str) -> object:
    """``item()`` returns an integer for whatever Python's times cannot hold."""
    is_fine = numpy.datetime_data(value.dtype)[0] in _FINE_UNITS
    coarse = value.astype(f"{value.dtype.kind}8[us]") if is_fine else value
    if coarse != value:
        raise SchemaMismatchError(_NANOSECONDS, path)
    if not isinstance(item := coarse.item(), date | timedelta):
        raise unexpected("a time that datetime or timedelta can hold", value).inside(path)
    return item


def _of_pandas(value: Any, path: str) -> Any:
    pandas = sys.modules["pandas"]
    if value is pandas.NA or value is pandas.NaT:
        return None
    if isinstance(value, pandas.Timestamp | pandas.Timedelta):
        is_span = isinstance(value, timedelta)
        if value.nanoseconds if is_span else value.nanosecond:
            raise SchemaMismatchError(_NANOSECONDS, path)
        return value.floor("us").to_pytimedelta() if is_span else value.to_pydatetime(warn=False)
    if isinstance(value, pandas.Series):
        return _dictionary(value, path)
    if isinstance(value, pandas.Index | pandas.api.extensions.ExtensionArray):
        return _replaced(list(value), path)
    return str(value) if isinstance(value, pandas.Period | pandas.Interval) else value
