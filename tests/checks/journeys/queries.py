"""Generated queries that PostgreSQL and DuckDB both accept, with their rows in a defined order.

``$this`` and ``$other`` stand for tables. A result column named ``calculated`` may be rounded.
"""

from datetime import date, datetime

from tests.checks.journeys.originals import Address


def generate(draw, original, other, fidelity):
    """Return a query of the columns that a format of this fidelity can represent."""
    columns = [each for each in original.columns if each.needs <= fidelity]

    def pick(fits):
        return draw.choice([each for each in columns[1:] if fits(each)] or columns[:1])

    shown, ordered = pick(bool).name, pick(lambda c: c.is_ordered).name
    number, group = pick(lambda c: c.is_number).name, pick(lambda c: c.python is not Address).name
    where = _condition(draw, pick(bool), original)
    if draw.random() < 0.3:
        where += f" {draw.choice(('and', 'or'))} {_condition(draw, pick(bool), original)}"
    joined = pick(lambda c: c.is_ordered and c in other.columns).name
    theirs = draw.choice([each for each in other.columns if each.needs <= fidelity]).name
    order = f"{ordered} {draw.choice(('asc', 'desc'))} nulls last, id"
    calculation = draw.choice((f"sum({number})", f"avg({number})", f"sum({number} * 2 + id)"))
    queries = [
        f"select count(*) as n, count({shown}) as present from $this where {where}",
        f"select id, {shown} as shown from $this where {where} order by id limit 50",
        f"select id, {shown} as shown from $this order by {order} limit 7",
        f"select min({ordered}) as low, max({ordered}) as high, count(*) as n from $this",
        f"select {calculation} as calculated, count(*) as n from $this where {where}",
        f"""select {group} as label, count(*) as n, {calculation} as calculated from $this
            group by 1 order by min(id) limit 20""",
        f"""select {ordered} as label, count(distinct {group}) as n from $this
            group by 1 order by 1 nulls last limit 9""",
        f"select id from $this where {ordered} = (select max({ordered}) from $this) order by id",
        f"""with ranked as (select id, row_number() over (order by {order}) as place from $this)
            select id, place from ranked where place < 6 order by place""",
        f"""select a.id, a.{shown} as ours, b.{theirs} as theirs
            from $this a left join $other b using (id) order by a.{order} limit 20""",
        f"""select count(*) as n, max(a.{ordered}) as high
            from $this a join $other b on a.{joined} = b.{joined} where b.id < 40""",
    ]
    return " ".join(draw.choice(queries).split())


def _condition(draw, column, original):
    name = column.name
    if column.python is bool:
        return draw.choice((name, f"not {name}", f"{name} = true"))
    if not column.is_ordered:
        return f"{name} is {draw.choice(('null', 'not null'))}"
    values = [row[name] for row in original.inserted if row[name] is not None]
    low, high = (_literal(column, each) for each in sorted(draw.sample(values, 2)))
    conditions = [
        f"{name} {draw.choice(('=', '<>'))} {low}",
        f"{name} {draw.choice(('<', '<=', '>', '>='))} {high}",
        f"{name} between {low} and {high}",
        f"{name} in ({low}, {high})",
        f"{name} is null",
    ]
    if column.is_number:
        conditions += [f"{name} > 20", f"abs({name}) < 100"]
    if column.python is str:
        conditions += [f"{name} like '%timeout%'", f"{name} like '0%'", f"length({name}) > 3"]
    if column.python in {date, datetime}:
        conditions += [f"{name}::date = '2026-03-01'", f"extract(month from {name}) = 2"]
    return draw.choice(conditions)


def _literal(column, value):
    if column.is_number:
        return str(value) if column.python in {int, float} else f"{value:f}"
    return "'" + str(value).replace("'", "''") + "'"
