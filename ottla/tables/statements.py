"""Checks the statement of a query, and finds the topics and columns that it names."""

import re
from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Final

import duckdb
from msgspec import Struct

from ottla.model.wording import named
from ottla.tables.errors import TableError
from ottla.tables.syntax import Syntax, nodes

_EXPLAIN: Final = re.compile(
    r"(\s|--.*\n)*explain\b(\s+analy[sz]e\b|\s*\((format|analy)[^()]*\))?", re.IGNORECASE
)
_WORD: Final = re.compile(r'"((?:[^"]|"")*)"|\w+|\S')
_PIVOT: Final = ("pivot", "pivot_wider")


class Statement(Struct, kw_only=True):
    """A ``select``, after the ``prefix`` with which it is explained."""

    prefix: str
    text: str
    topics: list[str]
    columns: set[str]
    """The names of columns and their fields, as they are written."""
    has_tree: bool = True
    """DuckDB gives no syntax tree for a ``pivot`` whose columns depend on the data."""
    describes: bool = False
    """Whether the result has the types of columns, so that a doubt about one only explains it."""
    needs_all_records: bool = True
    """Whether the result depends on the types of columns that DuckDB may not read."""


def statement_of(syntax: Syntax, query: str, topics: Sequence[str]) -> Statement:
    """Describe a query; raises :exc:`TableError` if it is not a single valid ``select``."""
    prefix = found[0] if (found := _EXPLAIN.match(query)) else ""
    tree = syntax.parse(text := query[len(prefix) :])
    if tree.get("error_type") == "parser":
        raise TableError(
            f"the query is not valid SQL: {tree['error_message']}{_quotes(query, topics)}"
        )
    if tree["error"] and _is_pivot(words := _words(text)):
        tables = [
            [word]
            for before, word in pairwise(words)
            if before.lower() in ("from", "join", ",", *_PIVOT)
        ]
        return Statement(
            prefix=prefix,
            text=text,
            topics=_topics(tables, topics),
            columns=set(words),
            has_tree=False,
        )
    if tree["error"] or len(tree["statements"]) != 1:
        raise TableError(
            "the query is not a single SELECT statement; specify one, or DESCRIBE, SUMMARIZE, "
            "PIVOT or EXPLAIN"
        )
    every = list(nodes(tree))
    if any(node.get("show_type") == "SHOW_SPECIAL" for node in every):  # it would list nothing
        raise TableError(f"SHOW does not list topics; they are {named(topics) or 'none'}")
    tables = [node["qualified_name"]["path"] for node in every if node.get("type") == "BASE_TABLE"]
    names = (node.get("column_names") or node.get("using_columns", ()) for node in every)
    return Statement(
        prefix=prefix,
        text=text,
        describes=(tree["statements"][0]["node"].get("from_table") or {}).get("show_type")
        == "DESCRIBE",
        topics=_topics(tables, topics),
        columns={name for some in names for name in some},
        needs_all_records=any(node.get("show_type") == "DESCRIBE" for node in every),
    )


def _topics(tables: Iterable[Sequence[str]], topics: Sequence[str]) -> list[str]:
    """Return the topics among the dotted names of tables."""
    found: dict[str, str] = {}
    for path in tables:
        name = ".".join(path)
        twins = [each for each in topics if each.lower() == name.lower()]
        same = [name] if name in topics else twins
        if same and len(path) > 1:
            raise TableError(f'write the name of the topic in double quotes: "{same[0]}"')
        if same and (len(same) > 1 or found.setdefault(name.lower(), same[0]) != same[0]):
            raise TableError(
                f"SQL ignores case, so {name} could be any of the topics {named(twins)}; use "
                "only one of them in a query, with its exact name"
            )
    return list(found.values())


def _words(query: str) -> list[str]:
    """Return the start of each token, and names without their quotes."""
    content = query.encode()
    edges = [start for start, kind in duckdb.tokenize(query)]
    tokens = (
        content[start:end].decode(errors="replace") for start, end in pairwise([*edges, None])
    )
    found = (_WORD.match(each) for each in tokens if not each.startswith(("--", "/*")))
    return [each[1] or each[0] for each in found if each]


def _is_pivot(words: list[str]) -> bool:
    lower = [word.lower() for word in words]
    is_query = lower[0] in ("select", "from", "with", "(", *_PIVOT) and ";" not in lower[:-1]
    return is_query and not set(lower).isdisjoint(_PIVOT)


def _quotes(query: str, topics: Sequence[str]) -> str:
    """Return advice if a query that does not parse names a topic without quotes."""
    words = re.findall(r"\b(?:from|join)\s+([\w.-]+)", query, re.IGNORECASE)
    keywords = {
        start for start, kind in duckdb.tokenize(query) if kind == duckdb.token_type.keyword
    }
    for word in words:
        is_keyword = any(query.startswith(word, start) for start in keywords)
        if word in topics and (is_keyword or not word.isidentifier()):
            return f'; write the name of the topic in double quotes: "{word}"'
    return ""
