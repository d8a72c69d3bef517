"""Calls of the functions in DuckDB's own catalogue, with columns as their arguments."""

import re
from collections import defaultdict

from msgspec import Struct

_SIGNATURES = """
    select distinct function_type, function_name, return_type,
        if(varargs is null, parameter_types, parameter_types || [varargs, varargs])
    from duckdb_functions()
    where function_type in ('scalar', 'aggregate', 'window', 'macro')
        and internal and stability is distinct from 'VOLATILE'
    order by all
"""
_LEFT_OUT = re.compile(
    r"__.*|(icu_)?collate_.*|pg_.*|has_.*_privilege|.*_description|current_.*|ago"  # not about data
    r"|typeof|get_type|hash|(create|icu)_sort_key|can_cast_implicitly|alias|index_key"  # storage
    r"|variant_.*|json_(structure|type|group_structure)|make_type|to_aggregate_state|bitstring_agg"
    r"|approx_.*|list_approx_.*|reservoir_.*|(list_)?mode"  # hashes decide
    r"|(list|array)_(distinct|intersect)"
)
_TYPES = {
    r"U?(TINY|SMALL|BIG|HUGE)INT|U?INTEGER|BIGNUM": ("bigint",),
    r"DOUBLE|FLOAT|DECIMAL": ("double", "double", "bigint"),
    r"DATE": ("date",),
    r"TIMESTAMP.*": ("timestamp", "timestamptz", "date"),
    r"TIME.*": ("time",),
    r"BOOLEAN": ("boolean",),
    r"VARCHAR|JSON": ("varchar",),
}
_ANY = ("ANY", "T", "K", "V", None)
_CONSTANTS = {
    "bigint": ("1", "2", "3"),
    "double": ("0.5", "0.25", "2"),
    "varchar": ("'1'", "'-'", "'max'", "'{}'", "'%s'", "'%Y-%m-%d'", "'$'"),
    "a unit, a zone or a format": ("'month'", "'day'", "'hour'", "'Asia/Tokyo'", "'%Y-%m-%d'"),
    "INTERVAL": ("interval 1 day", "interval 1 month"),
    "LAMBDA": ("lambda x: x", "lambda x: x > 9", "lambda x: x + 1", "lambda x, y: greatest(x, y)"),
}
_NESTED = {"STRUCT": "{{'a': {}, 'b': {}}}", "TUPLE": "({}, {})", "MAP(K, V)": "map([id], [{1}])"}
_TEXT = ("VARCHAR", "JSON")


class Signature(Struct):
    name: str
    result: str | None
    parameters: list


class Functions:
    """Each name is equally likely, however many signatures it has."""

    def __init__(self, source):
        self._kinds = defaultdict(lambda: defaultdict(list))
        for kind, name, result, parameters in source.catalogue(_SIGNATURES):
            if not _LEFT_OUT.fullmatch(name) and (parameters or kind == "window"):
                self._kinds[kind][name].append(Signature(name, result, parameters))

    def call(self, kind, words):
        """Return a call without its closing parenthesis, so that modifiers can follow."""
        overloads = words.subject.choice(list(self._kinds[kind].values()))
        signature = words.draw.choice(overloads)
        # Macros declare no types, and concat and || declare any.
        makes_text = all(each.result in _TEXT for each in overloads) or bool(
            re.search("json|string" if kind == "macro" else r"^(concat|\|\|)$", signature.name)
        )
        common = words.column().type
        arguments = []
        for position, parameter in enumerate(signature.parameters):
            others = {p for each in overloads for p in each.parameters[position : position + 1]}
            takes_only_text = parameter in _TEXT and not any(
                each in _ANY or _types_of(each) not in {(), ("varchar",)} for each in others
            )
            if parameter is None and words.draw.random() < (0.1 if position else 0.6):
                parameter = "ANY[]"  # noqa: PLW2901
            if takes_only_text and re.search("DATE|TIME", str(signature.parameters)):
                parameter = "a unit, a zone or a format"  # noqa: PLW2901
            is_text = takes_only_text or (makes_text and parameter in (*_ANY, *_TEXT, "ANY[]"))
            may_be_constant = position > 0 or len(signature.parameters) > 1
            arguments.append(_argument(words, parameter, common, is_text, may_be_constant))
        return f'"{signature.name}"({", ".join(arguments)}'


def _types_of(parameter):
    return next(
        (types for pattern, types in _TYPES.items() if re.fullmatch(pattern, parameter)), ()
    )


def _argument(words, parameter, common, is_text, may_be_constant):
    def inner(name):
        return _argument(words, name, common, is_text, may_be_constant=False)

    draw = words.draw
    if parameter in _CONSTANTS:
        return draw.choice(_CONSTANTS[parameter])
    if listed := re.fullmatch(r"(.*)\[(\w*)\]", parameter or ""):
        items = ", ".join(inner(listed[1]) for _ in range(3))
        return f"array_value({items})" if listed[2] else f"[{items}]"
    if parameter in _NESTED:
        return _NESTED[parameter].format(inner("ANY"), inner("V"))
    if parameter in _ANY:
        types = (common if parameter != "ANY" or draw.random() < 0.7 else words.column().type,)
    elif not (types := _types_of(parameter)):
        return "null"
    if may_be_constant and draw.random() < 0.4:
        constants = _CONSTANTS.get(draw.choice(types))
        return draw.choice(constants) if constants else words.literal(words.column(*types))
    return f"<<{words.column().name}>>" if is_text else words.column(*types).name
