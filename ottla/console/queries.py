"""The ``ottla sql`` command that exports a search. Everything that users typed is quoted."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from ottla.console.columns import columns_in
from ottla.console.commands import is_offset, registry_option
from ottla.console.page import number_in, time_in
from ottla.console.selection import since_ms
from ottla.console.text import moment

_WHOLE: Final = re.compile(r"-?(0|[1-9][0-9]*)")
_FRACTION: Final = re.compile(r"-?(0|[1-9][0-9]*)\.[0-9]+")
_HEX: Final = re.compile(r"0x((?:[0-9a-fA-F]{2})+)")
_CONTENT: Final = "concat_ws(chr(31), *columns(* exclude (_partition, _offset, _timestamp)))"


def export_command(
    program: Sequence[str], topic: str, asked: Mapping[str, str], registry_url: str = ""
) -> str:
    """Return the command that writes the committed records of a search to a CSV file."""
    chosen = [
        f"{_column(path)} as {_name(path)}" if "." in path else _name(path)
        for path in columns_in(asked["columns"])
    ]
    columns = ", ".join([*chosen, "_partition, _offset, _timestamp, _key"]) if chosen else "*"
    query = f"select {columns} from {_name(topic)}"  # noqa: S608 -- it is quoted
    if conditions := [*_place_conditions(asked), *_content_conditions(asked)]:
        query += " where " + " and ".join(conditions)
    options = ["--history", f"--output={topic}.csv", *registry_option(registry_url)]
    if not set(query) & set("$`\\!\n"):  # Double quotes keep the query's single ones readable.
        quoted = query.replace('"', '\\"')
        return f'{shlex.join([*program, "sql"])} "{quoted}" {shlex.join(options)}'
    return shlex.join([*program, "sql", query, *options])


def _place_conditions(asked: Mapping[str, str]) -> Iterator[str]:
    if asked["partition"]:
        yield f"_partition = {number_in('partition', asked['partition'])}"
    if is_offset(asked["from"]):
        yield f"_offset >= {int(asked['from'])}"
    if (first_ms := since_ms(asked["from"])) is not None:
        yield f"_timestamp >= {_text(moment(max(0, first_ms)))}"
    if asked["until"]:
        yield f"_timestamp <= {_text(moment(max(0, time_in(asked['until']))))}"


def _content_conditions(asked: Mapping[str, str]) -> Iterator[str]:
    if found := _HEX.fullmatch(asked["key"]):
        yield f"(hex(_key) = {_text(found[1].upper())} or _key = {_text(asked['key'])})"
    elif asked["key"]:
        yield f"_key = {_text(asked['key'])}"
    if asked["header"]:
        name, equals, value = asked["header"].partition("=")
        test = f"h.key = {_text(name)}" + f" and h.value = encode({_text(value)})" * bool(equals)
        yield f"len(list_filter(_headers, lambda h: {test})) > 0"
    if asked["field"]:
        yield _field_condition(asked["field"])
    if asked["find"] and asked["case"]:
        yield f"contains({_CONTENT}, {_text(asked['find'])})"
    elif asked["find"]:
        yield f"contains(lower({_CONTENT}), lower({_text(asked['find'])}))"


def _column(path: str) -> str:
    first, *others = path.split(".")
    return _name(first) + "".join(
        f"[{int(each) + 1}]" if is_offset(each) else f".{_name(each)}" for each in others
    )


def _field_condition(wanted: str) -> str:
    path, equals, value = wanted.partition("=")
    column = _column(path)
    if not equals or value == "null":
        return f"{column} is {'null' if equals else 'not null'}"
    if _WHOLE.fullmatch(value):
        return f"{column}::text in ('{value}', '{value}.0')"
    if _FRACTION.fullmatch(value):
        return f"try_cast({column} as double) = {value}"
    return f"{column}::text = {_text(value)}"


def _name(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _text(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
