"""Recognises input that Ottla has exported, whose keys or deletions would be lost as values.

``ottla sql`` and the console write a record's key, timestamp and more as columns. Only Parquet
input gives those their meaning; in JSON and CSV they are ordinary fields.
"""

from collections.abc import Collection
from typing import Final

import msgspec

from ottla.common.record import tabular
from ottla.model.wording import named

_PARTS: Final = {
    tabular.KEY: "keys",
    f"{tabular.KEY}_base64": "keys",
    tabular.HEADERS: "headers",
    tabular.DELETED: "tombstones",
}
_OPTIONS: Final = {tabular.KEY: "--key-field", tabular.TIMESTAMP: "--timestamp-field"}
_WHOLE_RECORD: Final = {"topic", "partition", "offset", "timestamp_ms", "headers"}
_EXACT_COPY: Final = "to copy whole records, use --json with both consume and produce"
_AS_VALUES: Final = "To send all columns in the value, specify --input-format"


def export_problem(value: bytes, *, has_keys: bool) -> str | None:
    """Return why an input with this first value cannot be sent; it continues the words "line N"."""
    try:
        names = msgspec.json.decode(value, type=dict[str, msgspec.Raw]).keys()
    except ValueError, RecursionError:
        return None
    if names >= _WHOLE_RECORD:
        return (
            "looks like the output of 'consume --json'; specify --json to send its key, value, "
            f"headers and timestamp. {_AS_VALUES}"
        )
    lost = [n for n, part in _PARTS.items() if n in names and not (has_keys and part == "keys")]
    if not lost:
        return None
    parts = list(dict.fromkeys(_PARTS[name] for name in lost))
    return (
        f"has columns of an exported topic, {named(lost)}, which would not become the records' "
        f"{named(parts)}; {_remedy(lost)}. {_AS_VALUES}"
    )


def left_out_of_parquet(columns: Collection[str], used: Collection[str | None]) -> str | None:
    """Return a sentence about the columns of an exported topic that nothing is taken from."""
    read = {*used, tabular.DELETED}
    if not (lost := [name for name in columns if name in set(tabular.RECORD_COLUMNS) - read]):
        return None
    return f"Left out, because they describe the exported records: {named(lost)}; {_remedy(lost)}"


def _remedy(lost: Collection[str]) -> str:
    options = " ".join(f"{option} {name}" for name, option in _OPTIONS.items() if name in lost)
    return f"specify {options}, or {_EXACT_COPY}" if options else _EXACT_COPY
