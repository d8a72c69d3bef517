"""Generates migrations and writes for whatever the catalog has, beside pgbench."""

import itertools
import subprocess
import threading
from contextlib import contextmanager

from tests.checks.table_migrations.site import program

SECRET = "secret"
MASK = "column.mask.with.3.chars=public.people.phone"
_ACCOUNTS = 2_000
_TRANSACTIONS_PER_S = 30
_SCRIPT = f"""\\set aid random(1, {_ACCOUNTS})
\\set delta random(-5000, 5000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;
UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = 1;
INSERT INTO pgbench_history (bid, aid, delta, mtime) VALUES (1, :aid, :delta, CURRENT_TIMESTAMP);
END;
"""
_LARGE = "(SELECT string_agg(md5(x::text), '') FROM generate_series(1, 200) x)"
# Each type with a value for the number {}, and the types that it may become.
_TYPES = {
    "smallint": ("({} % 100)", ("integer", "bigint")),
    "integer": ("({} * 3)", ("bigint", "numeric", "text")),
    "bigint": ("({} + 5000000000)", ("numeric", "text")),
    "numeric(8,2)": ("({} % 1000 / 4.0)", ("numeric(14,4)", "numeric")),
    "numeric(14,4)": ("({} + 0.0625)", ("numeric",)),
    "numeric": ("({} / 8.0)", ("text",)),
    "character varying(10)": ("left(md5({}::text), 10)", ("character varying(40)", "text")),
    "character varying(40)": ("md5({}::text)", ("text",)),
    "text": (f"CASE WHEN {{}} % 5 = 0 THEN {_LARGE} ELSE 'größe' END", ()),
    "boolean": ("({} % 2 = 0)", ("text",)),
    "date": ("('2026-01-31'::date + {}::int % 99)", ("timestamp with time zone",)),
    "timestamp with time zone": ("to_timestamp({} * 1000.5)", ()),
    "integer[]": ("ARRAY[{}::int, NULL]", ("bigint[]",)),
    "bigint[]": ("ARRAY[{} + 5000000000]", ()),
    "mood": (
        "(enum_range(NULL::mood))[1 + {}::int % cardinality(enum_range(NULL::mood))]",
        ("text",),
    ),
}


class Workload:
    """The first column of a generated table is a unique number. Columns named c... may change."""

    def __init__(self, database, chance):
        self._address, self._sql, self._chance = database.address, database.sql, chance
        self._numbers = itertools.count(1)
        self._tables = ["first", "second"]
        self._parts = [0]

    def create_tables(self):
        command = [program("pgbench"), "--initialize", "--init-steps=tp", self._address]
        subprocess.run(command, check=True, capture_output=True)
        self._sql(f"""INSERT INTO pgbench_branches VALUES (1, 0);
            INSERT INTO pgbench_accounts SELECT generate_series(1, {_ACCOUNTS}), 1, 0;
            CREATE TYPE mood AS ENUM ('ok');
            CREATE TABLE people (id int PRIMARY KEY, phone text DEFAULT '{SECRET}', note text);
            CREATE TABLE steady (id int PRIMARY KEY); INSERT INTO steady VALUES (1), (2);
            CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
            CREATE TABLE part0 PARTITION OF parts FOR VALUES FROM (0) TO (1000)""")
        for table in self._tables:
            self._sql(self._creation(table))

    @contextmanager
    def pgbench(self):
        """Run it, and start it again whenever it ends or loses its connection."""
        ended, outputs = threading.Event(), []
        options = ["-n", "-f", "-", "-T", "3", "-R", str(_TRANSACTIONS_PER_S), self._address]

        def repeat():
            while not ended.wait(0.2):
                command = [program("pgbench"), *options]
                done = subprocess.run(
                    command, input=_SCRIPT, capture_output=True, text=True, check=False
                )
                outputs.append(done.stderr)

        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
        assert not all(outputs), f"pgbench always failed: {outputs[-1]}"

    def write(self):
        for table in (*self._tables, "people", "parts"):
            (key, _), *_ = self._columns(table)
            changeable = self._changeable(table)
            first, salt = self._chance.randrange(200), self._chance.randrange(1000)
            names = "".join(f", {name}" for name, _ in changeable)
            values = "".join(f", {_value(kind, f'(n + {salt})')}" for _, kind in changeable)
            self._sql(f"""INSERT INTO {table} ({key}{names}) SELECT n{values}
                FROM generate_series({first}, {first + 15}) n
                WHERE NOT EXISTS (SELECT FROM {table} WHERE {key} = n);
                DELETE FROM {table} WHERE {key} % 23 = {salt % 23}""")
            if changeable:
                name, kind = self._chance.choice(changeable)
                value = self._chance.choice([_value(kind, f"({key} + {salt})")] * 3 + ["NULL"])
                self._sql(f"UPDATE {table} SET {name} = {value} WHERE {key} % 7 = {salt % 7}")

    def finish(self):
        self._sql("DELETE FROM steady WHERE id = 1")

    def migrate(self):
        """Run a migration, and return it."""
        kinds = [self._of_columns] * 4 + [self._of_table] * 2 + [self._of_partitions, self._other]
        statement = self._chance.choice(kinds)()
        self._sql(statement)
        return statement.replace(_LARGE, "LARGE")

    def _of_columns(self):
        others = ("people", "parts", "pgbench_accounts", "pgbench_history")
        table, new = self._chance.choice([*self._tables, *others]), self._name("c")
        kind = self._chance.choice(list(_TYPES))
        default = "'ok'" if kind in {"mood", "text"} else _value(kind, "7")
        changes = [f"ADD {new} {kind}", f"ADD {new} {kind} DEFAULT {default}"]
        if table in self._tables and kind == "integer":
            changes = [f"ADD {self._name('g')} bigint GENERATED ALWAYS AS (7) STORED"]
        for name, old in self._changeable(table):
            changes += [f"DROP {name}", f"RENAME {name} TO {new}"]
            for wider in (*_TYPES[old][1], old):
                using = f" USING {_value(old, '3')}" * (
                    wider == old and old not in {"mood", "text"}
                )
                changes.append(f"ALTER {name} DROP DEFAULT, ALTER {name} TYPE {wider}{using}")
        return f"ALTER TABLE {table} {self._chance.choice(changes)}"

    def _of_table(self):
        table, new = self._chance.choice(self._tables), self._name("t")
        (key, _), *_ = self._columns(table)
        (constraint,) = self._sql(
            "SELECT conname FROM pg_constraint WHERE contype = 'p' AND conrelid = %s::regclass",
            [table],
        ).fetchone()
        part = self._name("k")
        rekeying = f"DROP CONSTRAINT {constraint}, ADD PRIMARY KEY ({key}, {part})"
        match self._chance.randrange(8):
            case 0 if len(self._tables) < 5:
                self._tables.append(new)
                return self._creation(new)
            case 1 if len(self._tables) > 2:
                self._tables.remove(table)
                return f"DROP TABLE {table}"
            case 2:
                self._tables[self._tables.index(table)] = new
                return f"ALTER TABLE {table} RENAME TO {new}"
        return self._chance.choice(
            [
                f"TRUNCATE {table}",
                f"DROP TABLE {table}; {self._creation(table)}",
                f"ALTER TABLE {table} RENAME {key} TO {part}",
                f"ALTER TABLE {table} ALTER {key} TYPE bigint",
                f"ALTER TABLE {table} ADD {part} int DEFAULT 1, {rekeying}",
            ]
        )

    def _of_partitions(self):
        if len(self._parts) > 1 and self._chance.random() < 0.7:
            name = f"part{self._parts.pop()}"
            detach = f"ALTER TABLE parts DETACH PARTITION {name}"
            return self._chance.choice([f"DROP TABLE {name}", detach, f"TRUNCATE {name}"])
        self._parts.append(number := next(self._numbers))
        name, first = f"part{number}", 1000 * number
        return (
            f"CREATE TABLE {name} (LIKE parts); "
            f"INSERT INTO {name} (id) SELECT generate_series({first}, {first + 9}); "
            f"ALTER TABLE parts ATTACH PARTITION {name} "
            f"FOR VALUES FROM ({first}) TO ({first + 1000})"
        )

    def _other(self):
        _, (masked, _), (plain, _), *_ = self._columns("people")
        rename = "ALTER TABLE people RENAME"
        (label,) = self._sql("SELECT enum_last(NULL::mood)").fetchone()
        new = self._name("v")
        relabel = "ADD VALUE" if label == "ok" else f"RENAME VALUE '{label}' TO"
        return self._chance.choice(
            [
                f"ALTER TYPE mood ADD VALUE '{new}'",
                f"ALTER TYPE mood {relabel} '{new}'",
                "TRUNCATE pgbench_history",
                "ALTER TABLE pgbench_accounts ALTER abalance TYPE bigint",
                f"{rename} {masked} TO {new}; {rename} {plain} TO {self._name('v')}",
            ]
        )

    def _creation(self, table):
        kinds = self._chance.sample(list(_TYPES), 3)
        columns = "".join(f", {self._name('c')} {kind}" for kind in kinds)
        values = "".join(f", {_value(kind, 'n')}" for kind in kinds)
        return (
            f"CREATE TABLE {table} (id int PRIMARY KEY{columns}); "
            f"INSERT INTO {table} SELECT n{values} FROM generate_series(1, 50) n"
        )

    def _name(self, prefix):
        return f"{prefix}{next(self._numbers)}"

    def _columns(self, table):
        query = """SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute
            WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""
        return self._sql(query, [table]).fetchall()

    def _changeable(self, table):
        return [(name, kind) for name, kind in self._columns(table) if name.startswith("c")]


def _value(kind, number):
    return _TYPES[kind][0].format(number)
