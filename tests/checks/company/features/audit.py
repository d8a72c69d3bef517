"""A captured table without a key, which has equal rows. Its copy is damaged, and repaired."""

import json
from collections import Counter

import psycopg

from tests.checks.company.feature import Feature, step
from tests.checks.company.features.tables import PREFIX
from tests.checks.company.features.warehouse import LOADER
from tests.checks.company.model import FaultError, customer_of

TABLE = "audit"


class Audit(Feature):
    NEEDS = ("warehouse",)

    def start(self):
        self._warehouse, self._notes = self.company.features["warehouse"], Counter()

    def work(self, customers):
        for each in customers:
            marker, count = self.model.mark(each), self.chance.randint(1, 2)
            self._notes[marker] = count
            insertion = f"INSERT INTO {TABLE} SELECT %s, %s FROM generate_series(1, %s)"
            self._warehouse.source.sql(insertion, [each, marker, count])

    def before_erasure(self, customer):
        """The deletion has the table copied again, which must not bring erased rows back."""
        self._warehouse.source.sql(f"DELETE FROM {TABLE} WHERE customer_id = %s", [customer])
        self._notes = Counter({x: n for x, n in self._notes.items() if customer_of(x) != customer})
        self.company.await_none(self._topic_differences)

    def conditions(self, customer):
        return [f"{PREFIX}{TABLE}:customer_id={customer}"]

    @step
    def repair_audit(self):
        self.company.await_none(self.differences)
        self._warehouse.database.sql(f"INSERT INTO {TABLE} VALUES (0, 'stray', 'unknown')")
        self._warehouse.connect("verify", LOADER, "--table", TABLE, "--repair")
        if faults := [*self.differences()]:
            raise FaultError("\n".join(faults))
        return f"repaired the copy of {TABLE}"

    def differences(self):
        try:
            rows = self._warehouse.database.sql(f"SELECT note FROM {TABLE}").fetchall()
        except psycopg.errors.UndefinedTable:
            rows = []
        yield from self._compare(f"the warehouse's table {TABLE}", (note for (note,) in rows))

    def _topic_differences(self):
        latest = {each.key: each.value for each in self.site.read(PREFIX + TABLE)}
        notes = (json.loads(each)["note"] for each in latest.values() if each is not None)
        return self._compare(PREFIX + TABLE, notes)

    def _compare(self, reader, notes):
        if (seen := Counter(notes)) != self._notes:
            yield f"{reader} lacks {self._notes - seen}, and must not have {seen - self._notes}"
