"""Follows the columns of topics through a query's subqueries, joins and aliases.

The query is edited on the way, by the rules of :mod:`ottla.tables.coercion`. Its result keeps the
names of its columns. If a name cannot be followed, it may be any column of a subquery, so all of
those get their natural types.
"""

from collections import defaultdict
from collections.abc import Mapping
from itertools import chain, cycle, repeat, takewhile
from pathlib import PurePath

from duckdb import SerializationException

from ottla.tables.coercion import Coercion, Operand
from ottla.tables.expressions import Expressions, name_in
from ottla.tables.lineage import OTHER, TEXT, Column, Origin, Scope, flat, merged
from ottla.tables.results import distinct_names
from ottla.tables.syntax import Node, Syntax, copied, has_columns, nodes

_Selected = list[tuple[Column, Node | None]]
"""The columns of a result, each with an expression that gives it in ``order by``, if any does."""


class Rewriter:
    """See above. ``topics`` has the columns of each topic by its name in lower case."""

    def __init__(
        self, syntax: Syntax, topics: Mapping[str, list[Column]], parameters: object
    ) -> None:
        self._syntax, self._topics = syntax, topics
        self._passed: list[Origin] = []
        self.rules = Coercion(syntax)
        self.expressions = Expressions(syntax, self.rules, parameters, self._query)

    def rewrite(self, query: str) -> str:
        """Return a ``select`` with conversions, or as it is if it needs none."""
        try:
            before, node = self._syntax.query(query), self._syntax.query(query)
            self._query(node, Scope())
            query = query if node == before else self._syntax.text(node)
        except RecursionError, SerializationException:
            self.expressions.needs_all_fields = True
            self.rules.convert_whole([c.origin for some in self._topics.values() for c in some])
        self.rules.convert_whole(self._passed if self.expressions.has_unknown_name else [])
        return query

    def _query(self, node: Node, outer: Scope) -> list[Column]:
        scope = outer.inner([])
        for entry in node["cte_map"]["map"]:
            columns = self._query(entry["value"]["query_node"], scope)
            scope.tables[entry["key"].lower()] = _renamed(columns, entry["value"]["aliases"])
        if node["type"] == "SELECT_NODE":
            selected, scope = self._select(node, scope)
        else:
            numbered = enumerate(self._combined(node, scope), 1)
            selected = [(each, self._syntax.expression(f"#{n}")) for n, each in numbered]
            scope = scope.inner([each for each, _ in selected])
        for modifier in node["modifiers"]:
            if modifier["type"] == "ORDER_MODIFIER":
                self._order(modifier, selected, scope)
            elif modifier["type"] == "DISTINCT_MODIFIER":
                self._group(modifier["distinct_on_targets"], selected, scope)
            else:
                self.expressions.naturals(modifier, scope)
        if outer.outer:
            self._passed += (each.origin for each, _ in selected)
        return [Column(each.name, each.origin) for each, _ in selected]

    def _combined(self, node: Node, scope: Scope) -> list[Column]:
        """Return the columns of a union, an intersection or a difference."""
        places: dict[object, list[Column]] = defaultdict(list)
        for part in node.get("children") or filter(None, map(node.get, ("left", "right"))):
            columns = self._query(part, scope)
            if "cte_name" in node:  # it is recursive
                scope.tables[node["cte_name"].lower()] = _renamed(columns, node["aliases"])
            for number, each in enumerate(columns):
                places[each.name if "NAME" in node.get("setop_type", "") else number].append(each)
        columns = [Column(some[0].name, merged(c.origin for c in some)) for some in places.values()]
        keeps_all = node.get("union_all") or (
            node.get("setop_all") and "UNION" in node["setop_type"]
        )
        for each in columns:
            self.rules.unite(each.origin)
            self.rules.match([] if keeps_all else each.origin)
        return columns

    # --- Select ---

    def _select(self, node: Node, outer: Scope) -> tuple[_Selected, Scope]:
        aliases = outer.inner([])
        scope = aliases.inner(self._table(node["from_table"], outer))
        selected: _Selected = []
        for item in node["select_list"]:
            selected += self._item(item, scope)
            if item["alias"] and selected:
                aliases.columns.append(selected[-1][0])
        self.expressions.naturals([node["where_clause"], node["qualify"]], scope)
        if node["group_expressions"]:
            self._group(node["group_expressions"], selected, scope)
        self._having(node["having"], aliases.columns, scope)
        if node["aggregate_handling"] == "FORCE_AGGREGATES":  # group by all
            for column, source in selected:
                if source and flat(column.origin).texts and not self._has_aggregate(source):
                    self.rules.match(column.origin)
                    self._syntax.wrap(source, "any_value(x)")
        return selected, scope

    def _having(self, condition: Node | None, aliases: list[Column], scope: Scope) -> None:
        """An alias hides a column of its name here, except inside an aggregate."""
        if condition:
            inner = scope.inner([*aliases, *scope.columns])
            inner.of_aggregates = scope
            self.expressions.naturals(condition, inner)

    def _item(self, item: Node, scope: Scope) -> _Selected:
        if item["class"] == "STAR":
            return self._star(item, scope)
        before = copied(item)
        origin = self.expressions.operand(item, scope).origin
        is_several = has_columns(item)
        if isinstance(origin, dict) and (is_several or _unnests_fields(item)):
            return [(Column(name, each), None) for name, each in origin.items()]
        if item != before and not item["alias"] and not is_several:
            item["alias"] = self._syntax.name_of(before)
        return [(Column(name_in(item), origin), copied(item) | {"alias": ""})]

    def _star(self, item: Node, scope: Scope) -> _Selected:
        replaced = {
            e["key"].lower(): self.expressions.operand(e["value"], scope)
            for e in item["replace_list"]
        }
        names = {e["key"]["column"].lower(): e["value"].lower() for e in item["rename_list"]}
        selected: _Selected = []
        for column in self.expressions.star(item, scope):
            path = [column.table, column.name] if column.table else [column.name]
            own = Operand(self._syntax.expression("x") | {"column_names": path}, column.origin)
            source, origin = replaced.get(column.name, own)
            selected.append((Column(names.get(column.name, column.name), origin), copied(source)))
        return selected

    def _has_aggregate(self, expression: Node) -> bool:
        return any(map(self._syntax.is_aggregate, nodes(expression)))

    def _group(self, keys: list[Node], selected: _Selected, scope: Scope) -> None:
        """Without keys, all selected columns are keys."""
        origins = [] if keys else [column.origin for column, _ in selected]
        for key in keys:
            found = _selected_by(key, selected)
            origins.append((found[0] if found else self.expressions.operand(key, scope)).origin)
        self.rules.match(origins)

    def _order(self, modifier: Node, selected: _Selected, scope: Scope) -> None:
        orders = []
        for order in modifier["orders"]:
            key = order["expression"]
            if key["class"] == "STAR" and not key["expr"] and not key["exclude_list"]:  # all
                keys = [self._sort_key(*each) for each in selected]
                numbered = (k or self._syntax.expression(str(n)) for n, k in enumerate(keys, 1))
                orders += [order | {"expression": k} for k in numbered] if any(keys) else [order]
            elif found := _selected_by(key, selected):
                orders.append(order | {"expression": self._sort_key(*found) or key})
            else:
                self.rules.order(self.expressions.operand(key, scope))
                orders.append(order)
        modifier["orders"] = orders

    def _sort_key(self, column: Column, source: Node | None) -> Node | None:
        """Return the expression that sorts by a selected column, if it needs a conversion."""
        if source is None:
            self.rules.order_whole(column.origin)
            return None
        key = Operand(copied(source), column.origin)
        return key.node if self.rules.order(key) else None

    # --- From ---

    def _table(self, node: Node, scope: Scope) -> list[Column]:
        name, columns = "", []
        match node["type"]:
            case "JOIN":
                return self._join(node, scope)
            case "BASE_TABLE":
                name = node["table_name"].lower()
                if not (columns := scope.tables.get(name) or self._topics.get(name, [])):
                    name, columns = PurePath(name).name.partition(".")[0], self._described(node)
            case "SUBQUERY":
                columns = self._query(node["subquery"]["node"], scope)
            case "TABLE_FUNCTION":
                name = node["function"]["function_name"].lower()
                columns = self._table_function(name, node, scope)
            case "EXPRESSION_LIST":
                rows = (self.expressions.operands(row, scope) for row in node["values"])
                origins = (merged(c.origin for c in cells) for cells in zip(*rows, strict=False))
                columns = [Column(f"col{number}", each) for number, each in enumerate(origins)]
            case "SHOW_REF" if node["query"]:
                shown = [each.origin for each in self._query(node["query"], scope)]
                self.rules.convert_whole(shown if node["show_type"] == "SUMMARY" else [])
                columns = self._described(node | {"query": self._syntax.query("select 1")})
            case "PIVOT":
                columns = self._pivot(node, scope)
        if aliases := node.get("column_name_alias", []):
            self.expressions.needs_all_fields |= name in self._topics
        return _renamed(columns, aliases, node["alias"].lower() or name)

    def _table_function(self, name: str, node: Node, scope: Scope) -> list[Column]:
        if name == "unnest":
            return [Column(name, self.expressions.operand(node["function"], scope).origin)]
        for each in self.expressions.operands(node["function"]["arguments"], scope):
            if not name.startswith("json"):
                self.rules.calculate(each)
        return self._described(node)

    def _described(self, table: Node) -> list[Column]:
        kinds = self._syntax.columns_of(table).items()
        return [Column(name.lower(), TEXT if kind == "VARCHAR" else OTHER) for name, kind in kinds]

    def _join(self, node: Node, scope: Scope) -> list[Column]:
        left = self._table(node["left"], scope)
        right = self._table(node["right"], scope.inner(left))
        self.expressions.naturals(node["condition"], scope.inner(left + right))
        shared = {name.lower() for name in node["using_columns"]}
        if node["ref_type"] == "NATURAL":
            self.expressions.needs_all_fields = True
            shared = {each.name for each in left} & {each.name for each in right}
        for name in shared:
            sides = [each for each in left + right if each.name == name and not each.is_hidden]
            origin = merged(each.origin for each in sides)
            self.expressions.named |= flat(origin).fields
            self.rules.match(origin, is_join=True)
            if node["ref_type"] == "ASOF":
                self.rules.order_whole(origin)
            for each in sides:
                each.is_hidden = True
            if sides and sides[0] in left:
                own = {"FULL": origin, "RIGHT": sides[-1].origin}.get(node["join_type"])
                left.insert(left.index(sides[0]), Column(name, own or sides[0].origin))
        return left if node["join_type"] in ("SEMI", "ANTI") else left + right

    def _pivot(self, node: Node, scope: Scope) -> list[Column]:
        self.expressions.needs_all_fields = True
        columns = self._table(node["source"], scope)
        scope, source = scope.inner(columns), self._syntax.table_of([c.name for c in columns])
        self._passed += (each.origin for each in columns)
        names = [each.name for each in self._described(node | {"source": source})]
        self.expressions.has_unknown_name |= not names
        labels, values = node["pivots"][0]["unpivot_names"], node["unpivot_names"]
        own = {each.name: each for each in columns}
        kept = [own[n] for n in takewhile(own.__contains__, names[: -len(labels + values) or None])]
        if values:
            self.rules.unite(origin := merged(c.origin for c in columns if c not in kept))
            self.rules.nullify_whole(origin)
            origins = [TEXT] * len(labels) + [origin] * len(values)
        else:
            self.rules.match([each.origin for each in kept])
            for pivot in node["pivots"]:
                entries = [e.origin for e in self.expressions.operands(pivot["entries"], scope)]
                for key in self.expressions.operands(pivot["pivot_expressions"], scope):
                    self.rules.match(merged([key.origin, *entries]))
            origins = [  # the name of a single aggregate is not part of the columns' names
                self._item(each, scope)[0][0].origin
                if node["aggregates"][1:]
                else self.expressions.operand(each, scope).origin
                for each in node["aggregates"]
            ]
        return kept + list(map(Column, names[len(kept) :], cycle(origins or [OTHER])))


def _renamed(columns: list[Column], names: list[str], table: str = "") -> list[Column]:
    every = distinct_names([*map(str.lower, names), *(each.name for each in columns[len(names) :])])
    origins = chain((each.origin for each in columns), repeat(OTHER))
    return list(map(Column, every, origins, repeat(table)))


def _unnests_fields(item: Node) -> bool:
    """With an alias and without ``recursive``, ``unnest`` gives the structs in a list."""
    return item.get("function_name") == "unnest" and (
        not item["alias"] or len(item["arguments"]) > 1
    )


def _selected_by(key: Node, selected: _Selected) -> tuple[Column, Node | None] | None:
    """Return the selected column that a key means by its number or its name."""
    literal = key.get("literal", {})
    number = int(literal["text"]) if literal.get("kind") == "INTEGER" else key.get("index", 0)
    if 0 < number <= len(selected):
        return selected[number - 1]
    names = [name.lower() for name in key.get("column_names", ())]
    return next((each for each in reversed(selected) if [each[0].name] == names), None)
