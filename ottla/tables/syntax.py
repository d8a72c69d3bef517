"""Queries as DuckDB's syntax trees, which are JSON: parsing, editing, and printing as SQL."""

import json
import pickle
import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, ClassVar, NamedTuple

import duckdb

type Node = dict[str, Any]


class Overload(NamedTuple):
    """One signature of a function. A macro has ``None`` for its types."""

    is_aggregate: bool
    parameters: list[str | None]
    rest: str | None
    result: str | None


class Syntax:
    """See above. It needs a connection on which no query is running."""

    _functions: ClassVar[dict[str, list[Overload]] | None] = None

    def __init__(self, database: Any) -> None:
        self._database = database
        self._parsed: dict[str, str] = {}
        self._described: dict[str, dict[str, str]] = {}

    def parse(self, query: str) -> Node:
        """Return a new tree, which has either ``statements`` or an ``error``."""
        if query not in self._parsed:
            self._parsed[query] = self._value("json_serialize_sql(?::varchar)", query)
        return dict(json.loads(self._parsed[query]))

    def query(self, text: str) -> Node:
        """Return a new node of a valid query."""
        return dict(self.parse(text)["statements"][0]["node"])

    def text(self, query: Node) -> str:
        """Return the SQL of a query's node."""
        tree = {"error": False, "statements": [{"node": query}]}
        return self._value("json_deserialize_sql(?::varchar)", json.dumps(tree))

    def name_of(self, expression: Node) -> str:
        """Return the name of the column that an expression without an alias gives."""
        query = self.query("select 1") | {"select_list": [expression]}
        return self.text(query).removeprefix("SELECT ")

    def expression(self, text: str) -> Node:
        """Return the tree of an expression."""
        return dict(self.query(f"select {text}")["select_list"][0])

    def wrap(self, node: Node, template: str, **parts: Node) -> None:
        """Replace an expression in place by ``template``, in which ``x`` stands for it.

        ``parts`` are the expressions for which other names stand.
        """
        outer, parts = self.expression(template), {"x": node} | parts
        for each in list(nodes(outer)):
            if part := parts.get(".".join(each.get("column_names", ()))):
                each.clear()
                each.update(copied(part), alias="")
        outer["alias"] = node["alias"]
        node.clear()
        node.update(outer)

    def columns_of(self, table: Node) -> dict[str, str]:
        """Return the types of a file's or a table function's columns, if it can stand alone."""
        return self._describe(self.query("select *") | {"from_table": table})

    def stands_alone(self, expression: Node) -> bool:
        """Return whether an expression needs no table, like ``current_date``."""
        return bool(self._describe(self.query("select 1") | {"select_list": [expression]}))

    def table_of(self, names: list[str]) -> Node:
        """Return a table that has nulls in these columns."""
        table = dict(self.query("from (select 1)")["from_table"])
        items = [self.expression("null") | {"alias": name} for name in names]
        table["subquery"]["node"]["select_list"] = items
        return table

    def chosen_by(self, pattern: Node, names: list[str]) -> list[str]:
        """Return the names that ``columns(pattern)`` selects; all, if that is unknown."""
        if pattern["class"] == "CONSTANT":  # the names have lost their case
            pattern = pattern | {
                "literal": {"kind": "STRING", "text": f"(?i){pattern['literal']['text']}"}
            }
        query: Node = self.query("select columns('')") | {"from_table": self.table_of(names)}
        query["select_list"][0]["expr"] = pattern
        return list(self._describe(query)) or names

    def is_aggregate(self, node: Node) -> bool:
        """Return whether a node calls an aggregate function."""
        name = node.get("function_name", "").lower()
        return bool(name) and any(each.is_aggregate for each in self.functions[name])

    def _describe(self, node: Node) -> dict[str, str]:
        query = self.text(node)
        if query not in self._described:
            self._described[query] = {}
            # Describing a pipe would consume it.
            if not re.search(r"""['"]/(dev|proc)/""", query):
                with suppress(duckdb.Error):
                    rows = self._database.execute(f"describe {query}").fetchall()
                    self._described[query] = {name: kind for name, kind, *_ in rows}
        return self._described[query]

    @property
    def functions(self) -> dict[str, list[Overload]]:
        """The signatures of each function. Listing them takes long, so a process does it once."""
        if Syntax._functions is not None:
            return Syntax._functions
        found = defaultdict(list)
        for name, *overload in self._database.execute(
            "select function_name, function_type = 'aggregate', parameter_types, varargs, "
            "return_type from duckdb_functions() where function_type not like 'table%'"
        ).fetchall():
            found[name].append(Overload(*overload))
        Syntax._functions = found
        return found

    def _value(self, expression: str, argument: str) -> str:
        return str(self._database.execute(f"select {expression}", [argument]).fetchall()[0][0])


def copied(node: Node) -> Node:
    """Return a deep copy, in a twentieth of the time that ``copy.deepcopy`` takes."""
    return dict(pickle.loads(pickle.dumps(node)))  # noqa: S301 -- of this process


def nodes(tree: object) -> Iterator[Node]:
    """Yield all nodes of a tree."""
    found = [tree]
    for node in found:
        if isinstance(node, dict):
            yield node
            found += node.values()
        elif isinstance(node, list):
            found += node


def has_columns(expression: Node) -> bool:
    """Return whether an expression stands for several, because of ``columns(...)``."""
    return any(each.get("columns") is True for each in nodes(expression))


def expressions_in(tree: object) -> Iterator[Node]:
    """Yield the outermost expressions in lists and nodes."""
    if isinstance(tree, dict) and "class" in tree:
        yield tree
    elif isinstance(tree, dict | list):
        for each in tree.values() if isinstance(tree, dict) else tree:
            yield from expressions_in(each)
