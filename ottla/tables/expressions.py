"""Finds the origin of each expression in a query, and the use that it makes of its operands.

An operand gets its natural type, also in an expression or a function that is unknown here. So this
module lists only the exceptions, which pass a value on or take it as text. If one is missing, a
result loses its spelling or the query fails, but numbers are never sorted as text.
"""

import re
from collections.abc import Callable, Mapping
from functools import reduce
from typing import Final

from ottla.tables.coercion import (
    Coercion,
    Operand,
    compared_type,
    evidence_of,
    has_json_literal,
    sorts_as_text,
    type_of,
)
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
from ottla.tables.syntax import Node, Syntax, copied, expressions_in, nodes

_TEXT_TYPES: Final = {"varchar", "text", "string", "char", "bpchar", "json", "blob", "bit", "enum"}
_KEYS: Final = ("order_bys", "orders", "arg_orders")

# The functions that pass values on.
_RETURNS_FIRST: Final = re.compile(
    "arbitrary|first|last|(first|last|nth)_value|map_values|map_extract|filter"
    "|(list|array)_(reverse|slice|filter|pop_.*)"
)
_SKIPS_NULLS: Final = re.compile("any_value|mode|arg_?(min|max).*|(min|max)_by")
_RETURNS_PART: Final = re.compile(
    "unnest|flatten|(list|array|struct)_(extract|element|first|last)|map_extract_value|json_extract"
)
_RETURNS_LIST: Final = re.compile("list|array_agg|list_value|list_pack")
_RETURNS_ONE: Final = re.compile("if|lag|lead|(list|array)_(concat|cat|(ap|pre)pend|push_.*)")
_SELECTS_BY_ORDER: Final = re.compile("median|quantile(_disc)?|greatest|least")
_SEARCHES: Final = re.compile("contains|(list|array)_(contains|has.*|position|indexof|distinct)")
# The functions of text, or of a list's size, for which DuckDB's catalog does not show that.
_RETURNS_TEXT: Final = re.compile(r"\|\||concat|split_part|array_to_string.*|list_string_agg")
_TAKES_TEXT: Final = re.compile(
    "len|(array_)?length|cardinality|map_keys|md5.*|hash|json(?!_copy).*|->>|regexp.*"
)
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
        self.has_unknown_name = False

    def operand(self, node: Node, scope: Scope) -> Operand:
        """Edit an expression, and return it with its origin."""
        origin: Origin = OTHER
        match node["class"]:
            case "COLUMN_REF" | "POSITIONAL_REFERENCE" | "STAR":
                origin = self._column(node, scope)
                self.named |= flat(origin).fields
            case "CONSTANT" | "PARAMETER":
                origin = self._constant(node)
            case "COLLATE" | "LAMBDA":  # here that is the operator -> of JSON
                whole, *keys = self.operands(list(node.values()), scope)
                self._rules.doubt_keys(keys)
                origin = part_of(whole.origin)
            case "BETWEEN" | "COMPARISON":
                self._rules.compare(self.operands(list(node.values()), scope), node["type"])
            case "CASE":
                self.naturals([each["when_expr"] for each in node["case_checks"]], scope)
                branches = [*(each["then_expr"] for each in node["case_checks"]), node["else_expr"]]
                origin = self._rules.choose(self.operands(branches, scope))
            case "CAST":
                origin = self._cast(node, self.operand(node["child"], scope))
            case "OPERATOR":
                origin = self._operator(node["type"], self.operands(node["children"], scope))
            case "SUBQUERY":
                origin = self._subquery(node, scope)
            case "FUNCTION" | "WINDOW":
                origin = self._function(node, scope)
            case _:
                self.naturals(list(node.values()), scope)
        return Operand(node, origin)

    def operands(self, tree: object, scope: Scope) -> list[Operand]:
        """Apply :meth:`operand` to the outermost expressions in lists and nodes."""
        return [self.operand(each, scope) for each in expressions_in(tree)]

    def naturals(self, tree: object, scope: Scope) -> None:
        """Give the outermost expressions in lists and nodes their natural types."""
        for each in self.operands(tree, scope):
            self._rules.natural(each)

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

    def _column(self, node: Node, scope: Scope) -> Origin:
        if node["class"] == "STAR":  # its columns are treated like a struct
            self.naturals(node["replace_list"], scope)
            return {each.name: each.origin for each in self.star(node, scope)}
        names = node.get("column_names", [""])
        if len(names) == 1 and all(each.name != names[0].lower() for each in scope.columns):
            self.needs_all_fields = True  # a whole row, or a name that a rare field would hide
        if index := node.get("index"):
            return merged([c.origin for c in scope.columns if not c.is_hidden][index - 1 : index])
        if found := scope.find(names):
            return reduce(part_of, found[1], found[0])
        self.has_unknown_name |= not self._syntax.stands_alone(node)
        return OTHER

    def _constant(self, node: Node) -> Origin:
        if literal := node.get("literal"):
            value = {"STRING": literal.get("text", ""), "NULL_LITERAL": None}.get(
                literal["kind"], 0
            )
        else:
            value = self._parameters.get(node["identifier"].lower())
        if isinstance(value, str):
            return Scalar(literals=frozenset([value]))
        return NOTHING if value is None else OTHER

    def _cast(self, node: Node, child: Operand) -> Origin:
        targets = {each.get("type_name", "").lower() for each in nodes(node.get("type_expr"))}
        if targets & _TEXT_TYPES:
            return TEXT
        kind = type_of(child.origin)
        if kind and kind.family == "number" and targets & {"decimal", "numeric", "double"}:
            if not node["try_cast"]:  # these read the digits themselves, which a double would round
                self._rules.pass_on(child)
        elif kind or not isinstance(child.origin, Scalar):
            self._rules.calculate(child)
            if kind and targets & {"time", "timetz", "interval"}:  # text has more casts
                self._syntax.wrap(child.node, "x::varchar")
        elif evidence_of(child.origin).usual_shape == "date":  # a cast of text would drop its zone
            zoned = r"regexp_matches(x, ':\d\d(\.\d+)?[+-]\d')"
            self._syntax.wrap(child.node, f"if({zoned}, try_cast(x as timestamptz)::varchar, x)")
        return OTHER

    def _operator(self, name: str, inner: list[Operand]) -> Origin:
        match name:
            case "COMPARE_IN" | "COMPARE_NOT_IN":
                self._rules.compare(inner, name)
            case "OPERATOR_IS_NULL" | "OPERATOR_IS_NOT_NULL":
                self._rules.pass_on(inner[0])
            case "OPERATOR_COALESCE" | "OPERATOR_TRY":
                origin = self._rules.choose(inner)
                for each in inner[:-1] if flat(origin).texts else ():
                    self._rules.pass_on(each)
                return origin
            case "ARRAY_CONSTRUCTOR":
                return [self._rules.choose(inner)]
            case "ARRAY_EXTRACT" | "STRUCT_EXTRACT":
                return self._part(inner)
            case "ARRAY_SLICE":
                return inner[0].origin if isinstance(inner[0].origin, list) else TEXT
            case _ if name != "GROUPING_FUNCTION":  # which only names keys
                for each in inner:
                    self._rules.natural(each)
        return OTHER

    def _part(self, arguments: list[Operand]) -> Origin:
        whole, name = arguments[0].origin, min(flat(arguments[-1].origin).literals, default="")
        if isinstance(whole, dict) and name.lower() not in whole:  # it may be any field
            self._rules.convert_whole(whole)
        return part_of(whole, name)

    def _subquery(self, node: Node, scope: Scope) -> Origin:
        origins = [each.origin for each in self._query(node["subquery"]["node"], scope)]
        if node["subquery_type"] == "ANY":
            outer = self._syntax.expression("(select x from (select 1) as found(x))")["subquery"]
            row = (
                {str(n): each for n, each in enumerate(origins)} if origins[1:] else merged(origins)
            )
            right = Operand(outer["node"]["select_list"][0], row)
            self._rules.compare(
                [self.operand(node["child"], scope), right], node["comparison_type"]
            )
            if right.node["class"] != "COLUMN_REF":
                outer["node"]["from_table"]["subquery"] = node["subquery"]
                node["subquery"] = outer
        return merged(origins) if node["subquery_type"] == "SCALAR" else OTHER

    # --- Functions ---

    def _function(self, node: Node, scope: Scope) -> Origin:
        name, rules = node["function_name"].lower(), self._rules
        if scope.of_aggregates and self._syntax.is_aggregate(node):
            scope = scope.of_aggregates
        arguments = self._arguments(node, scope)
        self.naturals([node[k] for k in node.keys() - {"arguments", "partitions", *_KEYS}], scope)
        rules.match([each.origin for each in self.operands(node.get("partitions"), scope)])
        keys = self.operands([node.get(each) for each in _KEYS], scope)
        # With "within group", the key is the result. With "distinct", it must be an argument.
        lacks_value = (name, len(arguments)) in (("quantile_disc", 1), ("mode", 0))
        is_result = lacks_value and node["class"] == "FUNCTION" and keys
        for key in keys:
            rules.order_whole(key.origin) if is_result or node["distinct"] else rules.order(key)
        if is_result or not arguments:
            return keys[0].origin if is_result else [NOTHING] if name == "list_value" else OTHER
        if name.startswith(("json_extract", "->>")):
            rules.doubt_keys(arguments[1:])
        if node["distinct"] or name == "mode":
            rules.match(arguments[0].origin)
        if name == "count" or node.get("ignore_nulls") or _SKIPS_NULLS.fullmatch(name):
            rules.pass_on(arguments[0])
        result = self._selecting(name, node, arguments) or self._passing(name, arguments)
        return result or self._computing(name, arguments)

    def _arguments(self, node: Node, scope: Scope) -> list[Operand]:
        *path, name = node.get("qualified_name", {}).get("path") or [""]
        if path and scope.find(path):  # day.month() is month(day)
            column = self._syntax.expression("x") | {"column_names": path}
            node["arguments"].insert(0, {"name": "", "expression": column})
            node.update(qualified_name={"path": [name]}, schema="", catalog="")
        arguments: list[Operand] = []
        for each in expressions_in(node["arguments"]):
            if each.get("syntax_type") == "LAMBDA_KEYWORD" and arguments:
                names = [n["column_names"][0] for n in nodes(each["lhs"]) if "column_names" in n]
                if "reduce" in name:  # its lambda gets its own results
                    self._rules.natural(arguments[0])
                item = Column(names[0].lower(), part_of(arguments[0].origin))
                inner = scope.inner([item, *(Column(n.lower(), OTHER) for n in names[1:])])
                arguments.append(self.operand(each["expr"], inner))
            else:
                arguments.append(self.operand(each, scope))
        return arguments

    def _selecting(self, name: str, node: Node, arguments: list[Operand]) -> Origin | None:
        """Return the origin of the result, if that is a value of the first argument."""
        rules, (first, *others) = self._rules, arguments
        if name in ("min", "max"):  # the result is the text of the right row
            if rules.order(key := Operand(copied(first.node), first.origin)):
                node["arguments"].insert(1, {"name": "", "expression": key.node})
                node.update(function_name=f"arg_{name}", qualified_name={"path": [f"arg_{name}"]})
            return [first.origin] if others else first.origin
        if _RETURNS_FIRST.fullmatch(name) or _SKIPS_NULLS.fullmatch(name):
            for each in others:
                rules.order(each)
            return [first.origin] if others[1:] and "slice" not in name else first.origin
        if _SELECTS_BY_ORDER.fullmatch(name):
            values = merged(a.origin for a in (arguments if name.endswith("st") else [first]))
            is_mean = name == "median" and evidence_of(values).usual_shape == "number"
            if isinstance(values, Scalar) and not values.has_other and not compared_type(values):
                rules.order_whole(values)  # among other text, it stays text
                return values
            return values if sorts_as_text(values) and not is_mean else None
        return None

    def _passing(self, name: str, arguments: list[Operand]) -> Origin | None:
        """Return the origin of the result, if the function takes values apart or together."""
        rules, first, result = self._rules, arguments[0], None
        is_list = isinstance(first.origin, list)
        if _RETURNS_PART.fullmatch(name):
            result = self._part(arguments) if name != "unnest" or is_list else first.origin
        elif _RETURNS_LIST.fullmatch(name):
            result = [rules.choose(arguments)]
        elif _RETURNS_ONE.fullmatch(name) or (is_list and name in ("||", "concat")):
            place = {"if": 0, "lag": 1, "lead": 1}.get(name, len(arguments))  # of what is no value
            for each in arguments[place : place + 1]:
                rules.natural(each)
            values = arguments[:place] + arguments[place + 1 :]
            if name in ("lag", "lead") and _casts_default(first.origin, values[-1].origin):
                is_typed = type_of(first.origin) is not None
                for each in values if is_typed else values[1:]:
                    rules.natural(each)
                return OTHER if is_typed else merged([first.origin, TEXT])
            result = rules.choose(values)
        elif name == "nullif" and not flat([a.origin for a in arguments]).has_other:
            a, b = (Operand(copied(each.node), each.origin) for each in (first, arguments[-1]))
            rules.compare([a, b], "COMPARE_EQUAL")
            parts = {"a": a.node, "b": b.node, "x": first.node}
            self._syntax.wrap(arguments[-1].node, "if(a = b, x, null)", **parts)
            result = first.origin
        elif name.endswith(("apply", "_transform")) and is_list:
            result = [arguments[-1].origin]
        elif name in ("struct_pack", "row"):
            names = (str(n) if name == "row" else name_in(a.node) for n, a in enumerate(arguments))
            result = {n: each.origin for n, each in zip(names, arguments, strict=True)}
        return result

    def _computing(self, name: str, arguments: list[Operand]) -> Origin:
        rules, first, every = self._rules, arguments[0], flat([a.origin for a in arguments])
        if _SEARCHES.fullmatch(name) and isinstance(first.origin, list):
            rules.pass_on(arguments[-1])
            rules.match(every, is_join=not every.literals)
            return first.origin if name.endswith("distinct") else OTHER
        if name in ("sum", "avg", "+", "-", "*", "/"):  # reading the catalog takes 60 ms
            for each in arguments:
                rules.calculate(each)
        elif name != "count" and not (name == "histogram" and sorts_as_text(every)):
            return self._by_catalog(name, arguments, keeps_quotes=has_json_literal(every))
        return OTHER

    def _by_catalog(self, name: str, arguments: list[Operand], *, keeps_quotes: bool) -> Origin:
        overloads = self._syntax.functions[name]
        results = {"VARCHAR"} if _RETURNS_TEXT.fullmatch(name) else {o.result for o in overloads}
        for index, each in enumerate(arguments):
            kinds = {(o.parameters[index:] or [o.rest or ""])[0] for o in overloads}
            is_any = any(re.search(r"ANY|\b[TKV]\b|None", str(kind)) for kind in kinds)
            is_text = kinds & {"VARCHAR", "JSON"} and not isinstance(each.origin, list)
            if kinds & {"DATE", "BIGINT"} and type_of(each.origin):  # as in strftime and hex
                is_text = False
            if _SEARCHES.fullmatch(name) and isinstance(arguments[0].origin, dict):  # in a row
                is_text = False
            is_written = results <= {"VARCHAR", "JSON"} and is_any
            if is_text or is_written or _TAKES_TEXT.fullmatch(name):
                if any(o.is_aggregate for o in overloads):
                    self._rules.pass_on(each)
                if not keeps_quotes and not _TAKES_JSON.fullmatch(name):
                    self._rules.as_text(each)
            else:
                (self._rules.natural if is_any else self._rules.calculate)(each)
        return [TEXT] if results == {"VARCHAR[]"} else TEXT if "VARCHAR" in results else OTHER


def _casts_default(value: Origin, default: Origin) -> bool:
    """Return whether the default of ``lag`` or ``lead`` takes another type from a text value."""
    if not isinstance(value, Scalar) or value.has_other:
        return False
    if not value.fields:
        return bool(value.literals or value.has_text)
    own, other = type_of(value), type_of(default)
    if own is None:
        return other is not None and not value.has_json
    return other is not None and other.name != own.name


def name_in(expression: Node) -> str:
    """Return the alias of an expression, or the name of the column that it is, in lower case."""
    return str(expression["alias"] or expression.get("column_names", [""])[-1]).lower()
