"""A second loader writes a row or a dead letter per payment, until their topic is recreated."""

from tests.checks.company.feature import Feature, absence, step
from tests.checks.company.features.payments import TOPIC
from tests.checks.company.features.warehouse import WORKER
from tests.checks.company.model import compare

LOADER = "reports"


class Reports(Feature):
    NEEDS = ("warehouse", "payments")

    def start(self):
        self._warehouse = self.company.features["warehouse"]
        self.site.grant(WORKER, f"--loader {LOADER} --consume {TOPIC}")
        self._warehouse.connect("load", LOADER, "--topic", TOPIC, "--to", self._database.address)

    @property
    def _database(self):
        return self._warehouse.database

    @step
    def load_payments_again(self):
        self._database.sql(f"DROP TABLE IF EXISTS {TOPIC}")
        return f"dropped the table {TOPIC}"

    @absence
    def reports_are_paused(self):
        self._warehouse.connect("pause", LOADER)
        yield LOADER
        self._warehouse.connect("resume", LOADER)

    def differences(self):
        """Nothing is expected of a stopped table here, but the search finds its erased rows."""
        query = "SELECT FROM ottla.loads WHERE topic = %s AND problem LIKE '%%created again%%'"
        if not self._database.sql(query, [TOPIC]).rowcount:
            yield from self._compare()

    def finish(self):
        self.load_payments_again()
        self.company.await_none(self._compare)

    def _compare(self):
        payments = self.company.features["payments"]
        expected = self.model.kept(payments.contents()[TOPIC])
        rows = self._warehouse.column(TOPIC, "note")
        yield from compare(f"the warehouse's table {TOPIC}", rows, expected - payments.unstorable)
        note = "substring(encode(value, 'escape') FROM 'note\":\"(.*?)\"')"
        letters = self._warehouse.column("ottla.dead_letters", note)
        yield from compare("the loader's dead letters", letters, expected & payments.unstorable)
