"""Generated queries: each of DuckDB's clauses, around columns, literals and calls of functions.

In a template, ``{t}`` and ``{u}`` are tables, ``{a}`` and ``{b}`` are comparable columns, ``{v}``
and ``{w}`` are literals for them, and ``{c}`` is any column. The other names are in ``Words``.

``<<price>>`` is a column that is used as text, and may be seen as it was sent. ``<<x|y>>`` is ``x``
for Ottla, and means ``y``. DuckDB matches the values of a pivot as text.
"""

import re
from datetime import date

from msgspec import Struct

from tests.checks.queries.sources import COLUMNS, FROM_CSV, NESTED, TABLES

_CALLS = """
select id, {scalar} from {t}
select id, {scalar} from {rows}
select id, {scalar} as x, {c} from {t} where {condition}
select id from {t} order by {scalar} {direction}, id
select id, {macro} from {rows}
select {aggregate}) from {rows}
select {aggregate} order by {a} {direction}, id) from {t}
select {c}, {aggregate}) filter ({condition}) from {t} group by all
select id, {aggregate}) over ({window}) from {t}
select id, {windowed}{nulls}) over ({window}) from {t}
"""
_CLAUSES = """
select id from {t} where {condition}
select id, {a} from {t} where {condition} and not ({condition})
select count(*), count({a}), count(distinct {a}) from {t} where {condition} or {condition}
select * from {t} where {condition}
select id, {value} from {t}
select {value} as x, count(*) from {t} group by x
select min({value}), max({value}) from {t}
select id, {a} from {t} order by {a} {direction}, id limit 7
select {a}, id from {t} order by 1 {direction}, 2
select {a}, {c} from {t} order by all {direction}
select {a} as {c}, id from {t} order by {c} {direction}, id
select {a} as x, id from {t} where x {compared} {v} order by x, id
select {a} as x, x {compared} {v} as y, id from {t}
select id from {t} order by {value} {direction}, id offset 3
select id, {c} from {t} order by ({a}, {b}), id
select id from {t} order by [{a}, {b}] {direction}, id
select id from {t} order by columns('^({a}|{c})$'), id
select #2, #1 from (select id, {a} from {t}) order by #1, #2
from {t} select {a}, id order by {t}.{a} {direction}, id
select distinct {a} from {t} order by {a} {direction}
select distinct {a}, {c} from {t}
select distinct on ({a}) {a}, id from {t} order by {a}, {c} {direction}, id
select {a}, count(*), max({c}) from {t} group by {a} order by {a} {direction}
select {a}, sum({number}) from {t} group by 1 having max({b}) {compared} {v}
select {a}, count(*) from {t} group by all having {a} {compared} {v}
select {a}, paid, count(*), grouping({a}) from {t} group by rollup ({a}, paid)
select {a}, {c}, min({b}) from {t} group by grouping sets (({a}), ({c}), ())
select percentile_disc(0.5) within group (order by {a} {direction}) from {t}
select list(distinct {a} order by {a} {direction}) from {t}
select id, {a} from {t} qualify row_number() over ({window}) = 1
select id, {a} from {t} qualify {a} = max({a}) over (partition by {c})
select id, last_value({a} ignore nulls) over w from {t} window w as (order by id)
select id, count(*) over (order by {number} range between 2 preceding and 9 following) from {t}
select id, count(*) over (order by {moment} range interval 9 days preceding) from {t}
select x.id, y.id from {t} x {join} join {u} y on x.{a} = y.{b} and x.id < 6
select x.id, y.{a} from {t} x {join} join {u} y on x.{a} {compared} y.{b} and x.id + y.id < 9
select {a}, count(*) from {t} x {join} join {u} y using ({a}) group by all
select id, {a} from {t} {semi} join (from {u} where id < 6) using ({a})
select * from (select id, {a} from {t}) natural join (select {b} as {a} from {u} where id < 6)
select x.id, y.{b} {compared} {v} from {t} x asof join {u} y on x.{a} >= y.{b}
select x.id, x.{a} {compared} y.{b} from {t} x join {u} y using (id)
select count(*) from {t} x, {u} y where x.{a} is not distinct from y.{b}
select id, m from {t} x, lateral (select max({b}) as m from {u} y where y.{b} < x.{a})
select id from {t} join (values ({v}), ({w})) l(k) on {a} = k
select {a} from {t} {united} select {b} from {u} where id < 9
select {a} from {t} {united} select {b} from {u} where id < 9 order by 1 {direction}
select max(x) from (select {a} as x from {t} union all select {v}::{type})
select id, {a} from {t} union all by name select {c}, {a} from {u} order by {a}, id, {c}
with s as (select id, {a} as x from {t}) select id, x from s where x {compared} {v} order by x, id
with "My Rows"(k, "X y") as (select id, {a} from {t}) select max("x Y") from "my rows"
with S as materialized (from {t}) select max({a}), min(s.{b}) from s
with {t} as (select id, {a} as {c} from {t}) select id from {t} order by {c}, id
with s as (from {t}), r as (select {a} as x, id from s) select * from r order by x {direction}, id
with recursive r(x) as (select {a} from {t} union select {b} from {u}, r) select max(x) from r
select id from {t} where {a} {compared} (select max({b}) from {u} where id < 4)
select id from {t} where {a} {negated} in (select {b} from {u} where id < 6)
select id from {t} where {a} {compared} {quantifier} (select {b} from {u} where id < 4)
select id from {t} x where {negated} exists (from {u} y where y.{b} > x.{a} and y.id < 5)
select id, (select min({b}) from {u} y where y.{b} > x.{a}) from {t} x
select max(q), min(q) from (select id, {a} from {t}) s(p, q)
select array(select {a} from {t} order by {a} {direction}, id)
select max(s.{a}) from (select x as s from {t} x)
select max(s.k) from (select {{'k': {a}}} as s from {t})
select max(x) from (select unnest([{a}, {b}]) as x from {t})
select id, x from {t}, unnest([{a}, {b}]) l(x) where x {compared} {v}
pivot (select {a}, {b} as x, id % 2 as k from {t}) on k in (0, 1) using max(x)
pivot (select {a}, id % 2 as k from {t}) on k using min({a})
pivot (select <<{a}>> as p, id % 2 as k from {t}) on p in ({v}, {w}) using count(*)
from (select <<{a}>> as p, {c} as k from {t}) pivot (count(*) for p in ({v})) order by k
select id, max(value) from (unpivot (select id, {a} as x, {b} as y from {t}) on x, y) group by id
from (select id, {a} as x, {b} as y from {t}) unpivot (v for k in (x, y)) order by v, id, k
select max(columns('^({a}|{c})$')) from {t}
select min(columns(* exclude (version, part, edition))) from {t}
select id from {t} where columns(['{a}', '{b}']) {compared} {v}
select id, greatest(*columns(lambda k: k in ('{a}', '{b}'))) from {t}
select * exclude ({c}) from {t} order by {a} {direction}, id
select * replace ({value} as word) from {t} order by word, id
select max(x) from (select * rename ({a} as x) from {t})
select id, list_filter([{a}, {b}], lambda x: x {compared} {v}) from {t}
select id, [x {compared} {b} for x in [{a}, {b}] if x is not null] from {t}
select list_sort(list({a})) from {t}
select id, list_max(sizes), list_sort(sizes), list_contains(sizes, 9), 10 in sizes from {t}
select id, pay from {t} order by pay {direction}, id
select max(fee), min(due) from (select {fields} from {t})
select max(x), count(x) from (select unnest(sizes) as x from {t})
select id, {a} from {t} where {a} = (select {b} from {u} where id = 2)
select max(x), min(x) from (select {a} as x from {t} union all select {b} from {u})
select max(x) from (select first({a} order by id) as x from {t} group by id % 5)
select id, x {compared} {v} from (select id, lag({a}) over (order by id) as x from {t})
select id, <<{a}>> {matching} from {t} order by {a} {direction}, id
select id, {a}.greatest({b}) from {t}
select min::double, max::double, null_percentage from (summarize select {number} from {t})
select id, <<{a}>>::text, {c} from {t} order by {c}, id
select id, <<{a}>> || '!' from {t} where {a} {compared} {v}
select id, {a} from {t} where <<{a}>> like '%1%' order by {a} {direction}, id
select substr(<<{a}>>, 1, 2), max({a}) from {t} group by all
select count(*) from {t} where {moment} >= <<'2026-01'|'2026-01-01'>> and {moment} < <<'2026-02'|'2026-02-01'>>
select count(*) from orders x join refunds y on x.edition = y.edition
select edition, count(*) from orders join refunds using (edition) group by all
select count(*) from (select edition from orders {united} select edition from refunds)
select id from orders where edition in (select edition from refunds)
"""  # noqa: E501
_CONDITIONS = """
{a} {compared} {v}
{a} = {v}
{v} {compared} {a}
{a} {compared} {b}
{a} {negated} between {v} and {w}
{a} {negated} in ({v}, {w})
{a} in [{v}, {w}]
{v} in ({a}, {b})
{a} is {negated} null
{a} is {negated} distinct from {v}
({a}, id) {compared} ({v}, 9)
coalesce({a}, {b}) {compared} {v}
{number} * 2 {compared} id
{moment}::date = '2026-01-01'
extract(month from {moment}) = 1
{negated} paid
paid is {negated} true
"""
_VALUES = """
coalesce({a}, {b})
coalesce({a}, {v})
nullif({a}, {v})
case when id % 2 = 0 then {a} else {b} end
case when {a} {compared} {v} then {a} else {w} end
case {a} when {v} then 1 when {w} then 2 end
[{a}, {b}][1 + id % 2]
try({a})
{number}::{number_type}
try_cast({number} as {number_type})
{moment}::{moment_type}
-{number}
{number} {operator} ratio
{number} {operator} 3
{moment} + interval 5 hours
{moment} - seen
day + n
extract({part} from {moment})
{moment} at time zone 'Asia/Tokyo'
day + clock
paid::int
"""
_ROWS = """
{t}
(from {t} where {condition})
(with "S" as (from {t}) select s.* from s)
(from {t} where id < 9 union all from {t} where id > 16)
(select columns(*) from {t} join (select id from {u}) using (id))
"""
_WINDOWS = """
order by {a} {direction}, id
partition by {c} order by {a} {direction}, id
partition by {a} order by id rows between 2 preceding and 1 following
order by {a} groups between 1 preceding and current row
"""
_CHOICES = {
    "compared": ("=", "<>", "<", "<=", ">", ">="),
    "direction": ("", "desc", "nulls first", "desc nulls last"),
    "fields": ("pay.*", "unnest(pay)", "pay['fee'] as fee, struct_extract(pay, 'due') as due"),
    "matching": ("ilike '1%'", "similar to '.*0'", "glob '*5*'", "^@ '2'", "[1:2]"),
    "join": ("", "left", "right", "full"),
    "moment_type": ("date", "timestamp", "timestamptz", "time"),
    "negated": ("", "not"),
    "nulls": ("", "", " ignore nulls"),
    "number_type": ("int", "double", "decimal(12,2)", "boolean"),
    "operator": ("+", "-", "*", "/", "//", "%"),
    "part": ("year", "month", "day", "hour", "epoch"),
    "quantifier": ("any", "all"),
    "semi": ("semi", "anti"),
    "united": ("union", "union all", "intersect", "except", "except all"),
}
_PARTS = {"condition": _CONDITIONS, "rows": _ROWS, "value": _VALUES, "window": _WINDOWS}
_NUMBERS = ("bigint", "double")
_MOMENTS = ("date", "timestamp", "timestamptz")
_MARK = re.compile(r"<<('[^|]*'|\w+)(?:\|([^>]*))?>>")


class Query(Struct):
    text: str
    readings: list[str]
    """What else it may mean, as queries of the source."""
    is_ordered: bool


class Words(dict):
    """The words of one query. Columns, tables and literals are the same wherever they occur."""

    def __init__(self, draw, subject, source, functions):
        self.draw, self.subject, self._source, self._functions = draw, subject, source, functions
        first = self.column()
        family = next((each for each in (_NUMBERS, _MOMENTS) if first.type in each), (first.type,))
        super().__init__(
            t=draw.choice((*FROM_CSV, *TABLES)),
            u=draw.choice(TABLES),
            a=NESTED.get(first.name, first.name) if draw.random() < 0.3 else first.name,
            b=draw.choice((first, self.column(*family))).name,
            c=self.column().name,
            v=self.literal(first),
            w=self.literal(first),
            type=first.type,
            number=self.column(*_NUMBERS).name,
            moment=self.column(*_MOMENTS).name,
        )

    def __missing__(self, name):
        if name in _CHOICES:
            return self.draw.choice(_CHOICES[name])
        if name in _PARTS:
            return _one_of(_PARTS[name], self.draw).format_map(self)
        call = self._functions.call("window" if name == "windowed" else name, self)
        return f"{call})" if name in {"scalar", "macro"} else call

    def column(self, *types):
        """Within one table, ``edition`` is indistinguishable from numbers."""
        return self.draw.choice([c for c in COLUMNS[:-1] if not types or c.type in types])

    def literal(self, column):
        """Return a value of the column, as it was sent or in another usual way."""
        value, sent = self.draw.choice(list(self._source.spellings[column.name].items()))
        if column.type == "varchar":
            return f"'{value}'"
        if column.type in _NUMBERS:
            return self.draw.choice((f"{value:g}", f"'{value:g}'", f"'{sent}'"))
        spellings = [f"'{value}'", f"{column.type} '{value}'"]
        if type(value) is not date:  # DuckDB itself does not read 27.01.2026
            spellings.append(f"'{sent}'")
        return self.draw.choice(spellings)


def _one_of(templates, draw):
    return draw.choice(templates.strip().splitlines())


def generate(draw, subject, source, functions):
    """Return a query, which DuckDB may reject. ``subject`` draws its template and its function."""
    template = _one_of(_CALLS if subject.random() < 0.6 else _CLAUSES, subject)
    marked = " ".join(template.format_map(Words(draw, subject, source, functions)).split())
    # To an aggregate, a missing value must be null.
    macros = ["sent"] if "{aggregate}" in template else ["sent", "filled"]
    readings = [
        _MARK.sub(lambda mark, macro=macro: mark[2] or f"{macro}_{mark[1]}({mark[1]})", marked)
        for macro in macros
        if _MARK.search(marked)
    ]
    outermost = text = _MARK.sub(r"\1", marked)
    while (shorter := re.sub(r"\([^()]*\)", "", outermost)) != outermost:
        outermost = shorter
    return Query(text, readings, "order by" in outermost)
