"""Writes Arrow data as JSON, a column at a time. Every value keeps its digits, or is rejected.

Times are RFC 3339, in UTC if they have a zone; bytes are base64; decimals are numbers.
"""

from collections import Counter
from typing import Any, Final

import msgspec
import pyarrow as pa
import pyarrow.compute as pc

from ottla.model.errors import InvalidRecordError

_Spellings = dict[str, str]
"""The JSON for NaN and infinity, by Arrow's text; empty if they are a loss."""

_QUOTED: Final = {"nan": '"NaN"', "inf": '"Infinity"', "-inf": '"-Infinity"'}
_TEXT: Final = pa.large_string()
_NEEDS_ESCAPES: Final = r'["\\\x00-\x1f]'
_TIME: Final = r"^(\d{4}-\d\d-\d\d|\d\d:\d\d)"
_ENCODED_SINGLY: Final = (
    pa.types.is_binary,
    pa.types.is_large_binary,
    pa.types.is_fixed_size_binary,
    pa.types.is_null,
)


class UnwritableValueError(InvalidRecordError):
    """A column has a value or a type that JSON cannot represent."""


def json_texts(data: Any, *, quotes_nan: bool = False, nan_as_null: bool = False) -> Any:
    """Return the JSON of each value of an array, or of each row of a batch.

    With ``quotes_nan``, NaN and infinity are the strings that Avro's and Protobuf's JSON has.
    With ``nan_as_null``, they are null. Raises :exc:`UnwritableValueError`.
    """
    nan = dict.fromkeys(_QUOTED, "null") if nan_as_null else _QUOTED if quotes_nan else {}
    if isinstance(data, pa.RecordBatch):
        return _objects(data.schema.names, data.columns, data.num_rows, "", nan)
    return _texts(data, "value", nan)


def plain(array: Any) -> Any:
    """Return an array without a dictionary or views, which few of Arrow's functions take."""
    if pa.types.is_dictionary(array.type):
        return plain(array.dictionary).take(array.indices)
    if pa.types.is_string_view(array.type):
        return array.cast(_TEXT)
    return array.cast(pa.large_binary()) if pa.types.is_binary_view(array.type) else array


def is_list(kind: Any) -> bool:
    """Return whether a type is any of Arrow's lists, other than a map."""
    return hasattr(kind, "value_field") and not pa.types.is_map(kind)


def items_of(lists: Any) -> Any:
    """Return the items of all lists. Arrow cannot flatten empty lists of JSON or UUIDs."""
    has_items = pc.sum(pc.list_value_length(lists)).as_py()
    return lists.flatten() if has_items else lists.values[:0]


def interval_text(value: Any) -> str | None:
    """Return an interval of months, days and nanoseconds as an ISO 8601 duration."""
    if value is None:
        return None
    seconds, nanoseconds = divmod(abs(value.nanoseconds), 10**9)
    fraction = f".{nanoseconds:09}".rstrip("0").rstrip(".")
    days = f"{value.months}M" * bool(value.months) + f"{value.days}D" * bool(value.days)
    return f"P{days}T{'-' * (value.nanoseconds < 0)}{seconds}{fraction}S"


def time_texts(array: Any) -> Any:
    """Return timestamps, dates or times of day in RFC 3339, without trailing zeros."""
    zone = "Z" if getattr(array.type, "tz", None) else ""
    if zone:  # Arrow stores UTC.
        array = array.cast(pa.int64()).cast(pa.timestamp(array.type.unit))
    texts = pc.replace_substring(array.cast(_TEXT), " ", "T")
    if not pc.all(pc.match_substring_regex(texts, _TIME), min_count=0).as_py():
        raise pa.ArrowInvalid("a year is outside 0 to 9999")
    texts = pc.replace_substring_regex(texts, r"\.0+$|(\.\d*[1-9])0+$", r"\1")
    return _joined(texts, zone)


def _texts(array: Any, path: str, nan: _Spellings) -> Any:
    array = plain(array)
    kind, types = array.type, pa.types
    if types.is_struct(kind):
        texts = _objects(kind.names, array.flatten(), len(array), f"{path}.", nan)
    elif types.is_map(kind):
        entries = pa.ListArray.from_arrays(array.offsets, array.values)  # A cast can crash.
        keys, values = (_texts(x, path, nan) for x in items_of(entries).flatten())
        is_text = pc.starts_with(keys, '"')
        keys = pc.if_else(is_text, keys, _quoted(keys))
        texts = _joined("{", _listed(entries, _joined(keys, ":", values)), "}")
    elif is_list(kind):
        items = _texts(items_of(array), path, nan)
        texts = _joined("[", _listed(array, items), "]")
    else:
        try:
            texts = _scalars(array, nan)
        except (pa.ArrowInvalid, pa.ArrowNotImplementedError, ValueError, OverflowError) as error:
            raise UnwritableValueError(
                f"column {path!r} of type {kind} cannot be written as JSON: {error}; convert it "
                "or leave it out"
            ) from None
    return pc.if_else(array.is_null(), pa.scalar("null", _TEXT), texts)


def _objects(names: list[str], columns: Any, count: int, path: str, nan: _Spellings) -> Any:
    if twice := [name for name, times in Counter(names).items() if times > 1]:
        raise UnwritableValueError(f"two columns are named {path + twice[0]!r}; rename one")
    parts: list[Any] = []
    for name, column in zip(names, columns, strict=True):
        label = ("," if parts else "") + msgspec.json.encode(name).decode() + ":"
        parts += (label, _texts(column, path + name, nan))
    return _joined(pa.repeat(pa.scalar("{", _TEXT), count), *parts, "}")


def _listed(lists: Any, items: Any) -> Any:
    """Join the texts of the flattened items by commas, list by list."""
    lengths = pc.list_value_length(lists).cast(pa.int64()).fill_null(0)
    offsets = pa.concat_arrays([pa.array([0], pa.int64()), pc.cumulative_sum(lengths)])
    return pc.binary_join(pa.LargeListArray.from_arrays(offsets, items), pa.scalar(",", _TEXT))


def _scalars(array: Any, nan: _Spellings) -> Any:
    kind, types = array.type, pa.types
    if types.is_string(kind) or types.is_large_string(kind):
        array.validate(full=True)
        return _quoted(array.cast(_TEXT))
    if types.is_floating(kind):
        return _floats(array, nan)
    if any(is_a(kind) for is_a in (types.is_integer, types.is_decimal, types.is_boolean)):
        return array.cast(_TEXT)
    if types.is_timestamp(kind) or types.is_date(kind) or types.is_time(kind):
        return _joined('"', time_texts(array), '"')
    if isinstance(kind, pa.JsonType):
        values = [each and msgspec.json.format(each, indent=-1) for each in array.to_pylist()]
        return pa.array(["null" if each is None else each or '""' for each in values], _TEXT)
    if types.is_interval(kind):
        array = pa.array(map(interval_text, array.to_pylist()), _TEXT)
    elif types.is_duration(kind):
        array = array.cast(pa.duration("us"))
    elif not any(is_a(kind) for is_a in _ENCODED_SINGLY) and not isinstance(kind, pa.UuidType):
        raise pa.ArrowNotImplementedError("JSON has no such type")
    return _encoded(array)


def _floats(array: Any, nan: _Spellings) -> Any:
    array = array.cast(pa.float32()) if pa.types.is_float16(array.type) else array
    # A reader would take "1" for an integer.
    texts = pc.replace_substring_regex(array.cast(_TEXT), r"^(-?\d+)$", r"\1.0")
    if pc.all(pc.is_finite(array), min_count=0).as_py():
        return texts
    if not nan:
        raise pa.ArrowInvalid("it has NaN or infinity, which nan_as_null=True sends as null")
    for word, spelling in nan.items():
        texts = pc.replace_substring_regex(texts, f"^{word}$", spelling)
    return texts


def _quoted(texts: Any) -> Any:
    quoted = _joined('"', texts, '"')
    is_special = pc.match_substring_regex(texts, _NEEDS_ESCAPES).fill_null(fill_value=False)
    if not is_special.true_count:
        return quoted
    return pc.replace_with_mask(quoted, is_special, _encoded(texts.filter(is_special)))


def _encoded(array: Any) -> Any:
    return pa.array(map(msgspec.json.encode, array.to_pylist()), pa.large_binary()).cast(_TEXT)


def _joined(*parts: Any) -> Any:
    """Concatenate arrays and constants, row by row."""
    typed = [pa.scalar(each, _TEXT) if isinstance(each, str) else each for each in (*parts, "")]
    return pc.binary_join_element_wise(*typed)
