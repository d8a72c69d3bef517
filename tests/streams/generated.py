"""Generated events, a table and queries, each as a stream and as SQL.

python generated.py SEED SIZE BOOTSTRAP STATE STEPS   runs the queries, and kills itself after STEPS
"""

import json
import os
import random
import signal
import sys
from dataclasses import dataclass
from itertools import count

from ottla.streams import Application

START_MS = 1_600_000_000_000
PART_MS = 60_000
"""Each part of the events has timestamps of so long a time."""
PARTS_APART_MS = 3_600_000
"""No window has events of two parts, so the second is not late however slowly a test runs."""

KINDS = ("tumbling", "hopping", "sliding", "session")
KEY_FORMS = ("%d", '"%d"', '{"id":%d}', '{"customer": %d}')


@dataclass(frozen=True)
class Window:
    kind: str
    length_ms: int
    grace_ms: int

    def of(self, frame, name):
        lengths = (self.length_ms, self.length_ms // 4)[: 1 + (self.kind == "hopping")]
        return getattr(frame, f"{self.kind}_window")(*lengths, self.grace_ms, name=name)

    def sql(self, rows):
        """Return the query of k, the start t, the end e and the sum n of rows with k, t and n."""
        length = self.length_ms
        if self.kind == "sliding":
            return f"""SELECT k, a.t - {length} AS t, a.t AS e, sum(n) AS n
                FROM (SELECT DISTINCT k, t FROM ({rows})) a JOIN ({rows}) b USING (k)
                WHERE b.t BETWEEN a.t - {length} AND a.t GROUP BY k, a.t"""
        if self.kind == "session":
            return f"""SELECT k, min(t) AS t, max(t) + 1 AS e, sum(n) AS n FROM (
                SELECT *, count_if(gap > {length}) OVER (PARTITION BY k ORDER BY t) AS session
                FROM (SELECT *, coalesce(t - lag(t) OVER (PARTITION BY k ORDER BY t), 0) AS gap
                    FROM ({rows})))
                GROUP BY k, session"""
        step = length // 4 if self.kind == "hopping" else length
        return f"""SELECT k, s AS t, s + {length} AS e, sum(n) AS n FROM (
            SELECT k, n, (t // {step} - i) * {step} AS s
            FROM ({rows}), range({length // step}) r(i))
            GROUP BY k, s"""


@dataclass(frozen=True)
class Query:
    name: str
    source: str
    window: Window
    emits: str
    then: Window | None = None


SOURCES = {
    "keyed": "SELECT key AS k, t, n FROM events",
    "grouped": "SELECT url AS k, t, n FROM events",
    "joined": "SELECT country AS k, t, n FROM joined WHERE country IS NOT NULL",
}
JOINED = """CREATE VIEW joined AS
    SELECT e.*, CASE WHEN r.id IS NULL THEN f.country ELSE r.country END AS country
    FROM events e ASOF LEFT JOIN rows r ON e.customer = r.id AND e.t >= r.t
    LEFT JOIN (SELECT id, arg_min(country, t) AS country FROM rows GROUP BY id) f
        ON e.customer = f.id"""


class Scenario:
    """With the size ``quick``, there is one part, and an application with few stores."""

    def __init__(self, seed, size):
        self.chance = chance = random.Random(seed)
        is_quick = size == "quick"
        self.partitions = (3, 2) if is_quick else (seed % 12 + 1, chance.randint(1, 12))
        self.key_form = chance.choice(KEY_FORMS)
        self.joins_on = chance.choice([None, "customer"])
        numbers = count()
        self.parts = [
            [self._event(next(numbers), part) for _ in range(400)] for part in range(2 - is_quick)
        ]
        self.rows = sorted(
            (START_MS + offset_ms, customer, country)
            for customer in range(18)
            for offset_ms, country in zip(
                sorted(chance.sample(range(PART_MS), 3)),
                ["FR", chance.choice(["DE", "IT", None]), chance.choice(["FR", "ES", None])],
                strict=True,
            )
        )
        kinds = chance.sample(KINDS, 4)
        sources = ["keyed", "joined", "grouped", "grouped"]
        self.queries = [
            Query(
                f"q{number}",
                source,
                self._window(kind),
                chance.choice(["final", "app.final", "current"]) if number else "final",
                None if number else self._window(chance.choice(KINDS)),
            )
            for number, (kind, source) in enumerate(zip(kinds, sources, strict=True))
        ]

    def _event(self, number, part):
        chance = self.chance
        customer = chance.randrange(20)
        # Round timestamps give ties, and records on the borders of windows.
        offset_ms = chance.randrange(0, PART_MS, chance.choice([1, 500]))
        return {
            "id": number,
            "key": self.key_form % customer,
            "customer": customer,
            "url": chance.choice("abc"),
            "n": chance.randrange(1, 100),
            "t": START_MS + part * PARTS_APART_MS + offset_ms,
        }

    def _window(self, kind):
        lengths = [500, 1000] if kind == "session" else [2000, 4000, 20_000]
        return Window(kind, self.chance.choice(lengths), self.chance.choice([0, 0, 1500]))

    def expected(self, database):
        """Return the results of each query, and of the join, as an empty DuckDB computes them."""
        events = [list(event.values()) for part in self.parts for event in part]
        columns = "id INT, key TEXT, customer INT, url TEXT, n INT, t BIGINT"
        database.execute(f"CREATE TABLE events ({columns})")
        database.executemany("INSERT INTO events VALUES (?, ?, ?, ?, ?, ?)", events)
        database.execute("CREATE TABLE rows (t BIGINT, id INT, country TEXT)")
        database.executemany("INSERT INTO rows VALUES (?, ?, ?)", self.rows)
        database.execute(JOINED)
        statements = {
            "join": "SELECT id, country FROM joined WHERE country IS NOT NULL",
            "unmatched": "SELECT id FROM joined WHERE country IS NULL",
            "late": "SELECT id FROM events WHERE false",
        }
        for query in self.queries:
            sql = query.window.sql(SOURCES[query.source])
            if query.then:
                sql = query.then.sql(f"SELECT 'all' AS k, t, n FROM ({sql})")
            statements[query.name] = sql
        return {name: sorted(database.sql(sql).fetchall()) for name, sql in statements.items()}

    def define(self, app, on_result):
        """Add the same queries to an application. Each result is a list, after its query's name."""
        results = app.topic("results")

        def write(frame, row_of):
            rows = frame.apply(lambda value, key, *_: row_of(value, key), metadata=True)
            rows.update(on_result).to_topic(results, key=lambda _: b"")

        events = app.dataframe(app.topic("events", key_deserializer="str"))
        joined = events.join_table(app.dataframe(app.topic("customers")), self.joins_on)
        write(joined, lambda event, _: ["join", event["id"], event["country"]])
        sources = {
            "keyed": events,
            "grouped": events.apply(dict).group_by("url"),
            "joined": joined.apply(dict).group_by("country"),
        }
        for query in self.queries:
            numbers = sources[query.source].apply(lambda event: event["n"])
            sums = query.window.of(numbers, query.name).sum()
            frame = app.final(sums) if query.emits == "app.final" else getattr(sums, query.emits)()
            if query.then:
                together = frame.group_by(lambda _: "all", name="all")
                numbers = together.apply(lambda result: result["value"])
                frame = query.then.of(numbers, "then").sum().final()
            write(frame, lambda r, key, q=query: [q.name, key, r["start"], r["end"], r["value"]])

    def found(self, records):
        """Return the results, given the topics and values of records in the order of writing."""
        found = {name: [] for name in ("join", "unmatched", "late")}
        found |= {query.name: [] for query in self.queries}
        for topic, value in records:
            if topic == "results":
                name, *row = json.loads(value)
                found[name].append(tuple(row))
            elif topic.startswith("unmatched"):
                found["unmatched"].append((json.loads(value)["id"],))
            else:
                found["late"].append((value,))
        for query in self.queries:
            if query.emits == "current":
                found[query.name] = _latest(found[query.name], query.window.kind == "session")
        return {name: sorted(rows) for name, rows in found.items()}


def _latest(updates, are_sessions):
    """Return the last update of each window. A session replaces those that it contains."""
    latest = {}
    for key, start, end, value in updates:
        if are_sessions:
            latest = {w: v for w, v in latest.items() if w[0] != key or not start <= w[1] < end}
        latest[key, start, end] = value
    return [(*window, value) for window, value in latest.items()]


def main(seed, size, bootstrap, state, steps):
    taken = count(1)

    def step(*_):
        if next(taken) == int(steps):
            os.kill(os.getpid(), signal.SIGKILL)

    app = Application(
        bootstrap,
        consumer_group="judge",
        state_dir=state,
        loglevel="ERROR",
        commit_every=150,
        on_message_processed=step,
        consumer_extra_config={"session.timeout.ms": 6_000},
    )
    Scenario(int(seed), size).define(app, step)
    app.run()


if __name__ == "__main__":
    main(*sys.argv[1:])
