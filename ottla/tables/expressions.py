"""Finds the origin of each expression in a query, and applies the rules of coercion to it."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from copy import deepcopy
from functools import reduce
from typing import Final

from ottla.tables.coercion import Coercion, Operand, has_json_literal
from ottla.tables.lineage import (
    NOTHING,
    OTHER,
    TEXT,
    Column,
    Field,
    Origin,
    Scalar,
    Scope,
    flat,
    merged,
    part_of,
)
from ottla.tables.syntax import Node, Syntax, expressions_in, nodes

_ORDERING: Final = re.compile("LESS|GREATER|BETWEEN")
_TEXT_TYPES: Final = ("varchar", "text", "string", "char", "bpchar", "json", "blob")

# Functions by what they do with their arguments. DuckDB's catalog describes the others.
_RETURNS_FIRST: Final = re.compile(
    "any_value|arbitrary|first|last|mode|(first|last|nth)_value|lag|lead|map_values|map_extract"
    "|(list|array)_(distinct|reverse|slice|filter)|filter"
)
_RETURNS_PART: Final = re.compile(
    "unnest|(list|array|struct)_(extract|element|first|last)|map_extract_value|json_extract"
)
_SELECTS_BY_SECOND: Final = re.compile("arg_?(min|max)(_null)?|(min|max)_by")
_SORTS_ITEMS: Final = re.compile(
    "(list|array)_((reverse_)?sort|min|max|median|grade_up|aggr(egate)?)"
)
_SELECTS_BY_ORDER: Final = re.compile("median|quantile(_disc)?|greatest|least")
_CALCULATES: Final = re.compile(
    "date_add|fdiv|fmod|geomean|geometric_mean|wavg|weighted_avg|round_even|roundbankers"
)
_RETURNS_TEXT: Final = re.compile(r"\|\||concat|split_part|array_to_string")
_TAKES_JSON: Final = re.compile(".*json.*|->>|typeof|hash|md5.*|sha.*")


class Expressions:
    """See above. ``query`` handles a subquery, and returns its columns."""

    def __init__(
        self,
        syntax: Syntax,
        rules: Coercion,
        parameters: object,
        query: Callable[[Node, Scope], list[Column]],
    ) -> None:
        self._syntax, self._rules, self._query = syntax, rules, query
        listed = enumerate(parameters if isinstance(parameters, list | tuple) else (), 1)
        pairs = parameters.items() if isinstance(parameters, Mapping) else listed
        self._parameters = {str(name).lower(): value for name, value in pairs}
        self.named: set[Field] = set()
        """The fields that the query names."""
        self.needs_all_fields = False
        """Whether a field that is still unknown could change the result."""

    def operand(self, node: Node, scope: Scope) -> Operand:
        """Edit an expression, and return it with its origin."""
        handlers: dict[str, Callable[[Node, Scope], Origin]] = {
            "BETWEEN": self._comparison,
            "CASE": self._case,
            "CAST": self._cast,
            "COLUMN_REF": self._column,
            "COMPARISON": self._comparison,
            "CONJUNCTION": self._conjunction,
            "CONSTANT": self._constant,
            "FUNCTION": self._function,
            "OPERATOR": self._operator,
            "PARAMETER": self._constant,
            "POSITIONAL_REFERENCE": self._positional,
            "STAR": self._columns,
            "SUBQUERY": self._subquery,
            "WINDOW": self._function,
        }
        return Operand(node, handlers.get(node["class"], self._other)(node, scope))

    def operands(self, tree: object, scope: Scope) -> list[Operand]:
        """Apply :meth:`operand` to the outermost expressions in lists and nodes."""
        return [self.operand(each, scope) for each in expressions_in(tree)]

    def conditions(self, tree: object, scope: Scope) -> None:
        """Like :meth:`operands`, for expressions that DuckDB casts to booleans."""
        for each in self.operands(tree, scope):
            self._rules.nullify(each)

    def star(self, node: Node, scope: Scope) -> list[Column]:
        """Return the columns that ``*`` or ``columns(...)`` stands for."""
        self.needs_all_fields = True
        if table := node["relation_name"].lower():
            fields = (scope.find([table]) or [OTHER])[0]
            pairs = fields.items() if isinstance(fields, dict) else ()
            columns = [Column(name, origin, table) for name, origin in pairs]
        else:
            columns = [each for each in scope.columns if not each.is_hidden]
        if node["expr"]:
            chosen = self._syntax.chosen_by(node["expr"], [each.name for each in columns])
            columns = [each for name in chosen for each in columns if each.name == name]
        excluded = {("", name.lower()) for name in node["exclude_list"]}
        excluded |= {
            (n["table"].lower(), n["column"].lower()) for n in node["qualified_exclude_list"]
        }
        return [c for c in columns if excluded.isdisjoint([("", c.name), (c.table, c.name)])]

    def _columns(self, node: Node, scope: Scope) -> Origin:
        """One expression stands for several columns here, so they are treated like a struct."""
        origins = {str(n): each.origin for n, each in enumerate(self.star(node, scope))}
        self.named |= flat(origins).fields
        return origins

    def _column(self, node: Node, scope: Scope) -> Origin:
        names = node["column_names"]
        origin, rest = scope.find(names) or (OTHER, ())
        if len(names) == 1 and all(each.name != names[0].lower() for each in scope.columns):
            self.needs_all_fields = True  # a whole row, or a name that a rare field would hide
        origin = reduce(part_of, rest, origin)
        self.named |= flat(origin).fields
        return origin

    def _positional(self, node: Node, scope: Scope) -> Origin:
        self.needs_all_fields = True
        return merged(each.origin for each in scope.columns[node["index"] - 1 : node["index"]])

    def _constant(self, node: Node, _: Scope) -> Origin:
        if node["class"] == "PARAMETER":
            value = self._parameters.get(node["identifier"].lower())
        else:
            literal = node["literal"]
            value = {"STRING": literal.get("text", ""), "NULL_LITERAL": None}.get(
                literal["kind"], 0
            )
        if isinstance(value, str):
            return Scalar(literals=frozenset([value]))
        return NOTHING if value is None else OTHER

    def _other(self, node: Node, scope: Scope) -> Origin:
        inner = self.operands(list(node.values()), scope)
        if node["class"] == "LAMBDA":  # the operator -> of JSON
            return part_of(inner[0].origin)
        return TEXT if node["class"] == "COLLATE" else OTHER

    def _comparison(self, node: Node, scope: Scope) -> Origin:
        sides = self.operands(list(node.values()), scope)
        self._rules.compare(sides, is_ordering=bool(_ORDERING.search(node["type"])))
        return OTHER

    def _conjunction(self, node: Node, scope: Scope) -> Origin:
        self.conditions(node["children"], scope)
        return OTHER

    def _case(self, node: Node, scope: Scope) -> Origin:
        self.conditions([each["when_expr"] for each in node["case_checks"]], scope)
        branches = [*(each["then_expr"] for each in node["case_checks"]), node["else_expr"]]
        return self._rules.choose(self.operands(branches, scope))

    def _cast(self, node: Node, scope: Scope) -> Origin:
        child = self.operand(node["child"], scope)
        if (node.get("type_expr") or {}).get("type_name", "").lower() in _TEXT_TYPES:
            return TEXT
        direct = deepcopy(node) | {"try_cast": True, "alias": ""}
        if self._rules.needs_help_to_cast(child.origin) and self._rules.convert(child):
            self._syntax.wrap(child.node, "x::varchar")
            self._syntax.wrap(node, "coalesce(null, x)")
            node["children"][0] = direct
        return OTHER

    def _operator(self, node: Node, scope: Scope) -> Origin:
        inner = self.operands(node["children"], scope)
        match node["type"]:
            case "COMPARE_IN" | "COMPARE_NOT_IN":
                self._rules.compare(inner, is_ordering=False)
            case "OPERATOR_IS_NULL" | "OPERATOR_IS_NOT_NULL" | "OPERATOR_NOT":
                self._rules.nullify(inner[0])
            case "OPERATOR_COALESCE" | "OPERATOR_TRY":
                for each in inner[:-1]:
                    self._rules.nullify(each)
                return self._rules.choose(inner)
            case "ARRAY_CONSTRUCTOR":
                return [self._rules.choose(inner)]
            case "ARRAY_EXTRACT" | "STRUCT_EXTRACT":
                return _part(inner)
            case "ARRAY_SLICE":
                return inner[0].origin if isinstance(inner[0].origin, list) else TEXT
        return OTHER

    def _subquery(self, node: Node, scope: Scope) -> Origin:
        query = node["subquery"]["node"]
        columns = self._query(query, scope)
        if node["subquery_type"] == "SCALAR":
            return merged(each.origin for each in columns)
        if node["subquery_type"] != "ANY":
            return OTHER
        left = self.operand(node["child"], scope)
        if len(columns) == 1:
            outer = self._syntax.expression("(select x from (select 1) as found(x))")["subquery"]
            right = Operand(outer["node"]["select_list"][0], columns[0].origin)
            is_ordering = bool(_ORDERING.search(node["comparison_type"]))
            self._rules.compare([left, right], is_ordering=is_ordering)
            if right.node["class"] != "COLUMN_REF":
                outer["node"]["from_table"]["subquery"] = node["subquery"]
                node["subquery"] = outer
        elif isinstance(left.origin, dict):
            for origin, column in zip(left.origin.values(), columns, strict=False):
                self._rules.match(merged([origin, column.origin]))
        return OTHER

    # --- Functions ---

    def _function(self, node: Node, scope: Scope) -> Origin:
        name = node["function_name"].lower()
        if scope.of_aggregates and self._syntax.is_aggregate(node):
            scope = scope.of_aggregates
        arguments: list[Operand] = []
        for each in expressions_in(node["arguments"]):
            if each.get("syntax_type") == "LAMBDA_KEYWORD" and arguments:
                names = [n["column_names"][0] for n in nodes(each["lhs"]) if "column_names" in n]
                item = Column(names[0].lower(), part_of(arguments[0].origin))
                inner = scope.inner([item, *(Column(n.lower(), OTHER) for n in names[1:])])
                arguments.append(self.operand(each["expr"], inner))
            else:
                arguments.append(self.operand(each, scope))
        self.conditions([node.get("filter"), node.get("filter_expr")], scope)
        for key in self.operands(node.get("partitions"), scope):
            self._rules.group(key.origin)
        keys = self.operands([node.get(n) for n in ("order_bys", "orders", "arg_orders")], scope)
        # With "within group", the key is the result. With "distinct", it must be an argument.
        is_result = name in ("quantile_disc", "mode") and node["class"] == "FUNCTION" and keys
        for key in keys:
            if is_result or node["distinct"]:
                self._rules.order_whole(key.origin)
            else:
                self._rules.order(key)
        if node["distinct"] and name not in ("sum", "avg"):
            self._rules.group([each.origin for each in arguments])
        if is_result or not arguments:
            return keys[0].origin if is_result else OTHER
        return (
            self._sorting(name, node, arguments)
            or self._passing(name, arguments)
            or self._computing(name, node, arguments)
        )

    def _sorting(self, name: str, node: Node, arguments: list[Operand]) -> Origin | None:
        """Handle the functions that depend on the order of values."""
        rules, first = self._rules, arguments[0]
        if name in ("min", "max"):  # the result is the text of the right row
            key = Operand(deepcopy(first.node), first.origin)
            if rules.order(key):
                node["arguments"].insert(1, {"name": "", "expression": key.node})
                node.update(function_name=f"arg_{name}", qualified_name={"path": [f"arg_{name}"]})
            return [first.origin] if arguments[1:] else first.origin
        if _SELECTS_BY_SECOND.fullmatch(name) and arguments[1:]:
            rules.order(arguments[1])
            return [first.origin] if arguments[2:] else first.origin
        if _SORTS_ITEMS.fullmatch(name):
            rules.order_whole(first.origin)
            return first.origin if name.endswith("sort") else part_of(first.origin)
        if _SELECTS_BY_ORDER.fullmatch(name):
            values = arguments if name in ("greatest", "least") else [first]
            whole = merged(each.origin for each in values)
            kind = rules.type_of(whole)
            is_mean = name == "median" and kind is not None and kind.family == "number"
            is_kept = not is_mean and rules.sorts_as_text(whole)
            return whole if is_kept or not rules.compare(values, is_ordering=True) else OTHER
        return None

    def _passing(self, name: str, arguments: list[Operand]) -> Origin | None:
        """Handle the functions that return their arguments, or parts of them."""
        rules, first, result = self._rules, arguments[0], None
        if name in ("lag", "lead") and arguments[2:]:
            result = rules.choose([first, arguments[2]])
        elif _RETURNS_FIRST.fullmatch(name):
            result = first.origin
        elif _RETURNS_PART.fullmatch(name):
            result = _part(arguments)
        elif name in ("list", "array_agg", "list_value", "list_pack"):
            result = [rules.choose(arguments)]
        elif name.endswith(("apply", "_transform")) and isinstance(first.origin, list):
            result = [arguments[-1].origin]
        elif name in ("struct_pack", "row"):
            result = {
                (name_in(each.node) if name == "struct_pack" else str(number)): each.origin
                for number, each in enumerate(arguments)
            }
        elif name in ("if", "ifnull"):
            rules.nullify(first)
            result = rules.choose(arguments[-2:])
        elif name == "nullif":
            is_text = not flat(arguments[-1].origin).has_other
            result = first.origin if is_text else rules.choose(arguments)
        return result

    def _computing(self, name: str, node: Node, arguments: list[Operand]) -> Origin:
        rules, first = self._rules, arguments[0]
        whole = flat([each.origin for each in arguments])
        if name == "count":
            rules.nullify(first)
            return OTHER
        is_column = first.node["class"] == "COLUMN_REF"
        if name == "sum" and is_column and (exact := rules.exact_type(first.origin)):
            self._syntax.wrap(first.node, f"try_cast(x::varchar as {exact})")
            self._syntax.wrap(node, "x::varchar::double")
            return OTHER
        if name in ("sum", "avg", "+", "-", "*", "/") or _CALCULATES.fullmatch(name):
            for each in arguments:
                rules.calculate(each)
            return OTHER
        overloads = self._syntax.functions[name]
        for index, each in enumerate(arguments):
            kinds = {(o.parameters[index:] or [o.rest or ""])[0] for o in overloads}
            takes_text = "VARCHAR" in kinds or _RETURNS_TEXT.fullmatch(name)
            if not isinstance(each.origin, Scalar):
                continue
            if name == "strftime" or kinds.isdisjoint(("VARCHAR", "JSON", "ANY", "T", "K", None)):
                rules.calculate(each)
            elif takes_text and not _TAKES_JSON.fullmatch(name) and not has_json_literal(whole):
                rules.unquote(each)
        results = {each.result for each in overloads}
        if _RETURNS_TEXT.fullmatch(name) or "VARCHAR" in results:
            return TEXT
        return [TEXT] if results == {"VARCHAR[]"} else OTHER


def name_in(expression: Node) -> str:
    """Return the alias of an expression, or the name of the column that it is, in lower case."""
    return str(expression["alias"] or expression.get("column_names", [""])[-1]).lower()


def _part(arguments: list[Operand]) -> Origin:
    return part_of(arguments[0].origin, min(flat(arguments[-1].origin).literals, default=""))
