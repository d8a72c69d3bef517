"""A stream application joins clicks with customers; ``programs/visits.py`` is its code."""

import json
import time

from compat.verdict import NotAvailableError
from tests.checks.company.feature import OFFICER, SHOP, Feature, absence, step
from tests.checks.company.features.tables import CUSTOMERS, PREFIX
from tests.checks.company.model import compare, customer_of, markers_in
from tests.checks.company.search import search_files
from tests.checks.company.site import Program
from tests.support.repository import ROOT

GROUP = "stats"
CLICKS, VISITS, UNMATCHED = "clicks", "visits", f"unmatched__{GROUP}"
_AGE_S = 5
"""Of a click when it is sent. A join waits that much longer for a new one."""
_PYTHON = ROOT / ".venv-streams/bin/python"


class Visits(Feature):
    IS_HEAVY = True
    NEEDS = ("tables",)
    AFTER = ("warehouse",)

    def start(self):
        if not _PYTHON.exists():
            raise NotAvailableError("needs Quix Streams: make setup-streams")
        self.site.grant(SHOP, f"--produce {CLICKS}")
        self.site.grant(OFFICER, f"--erase {CLICKS} --erase {VISITS}")
        inputs = f"--consume {PREFIX}{CUSTOMERS} --consume {CLICKS}"
        self.site.grant(GROUP, f"--stream {GROUP} {inputs} --produce {VISITS}")
        for each in (CLICKS, VISITS):
            self.site.create_topic(each)
        self._matched, self._unmatched, self._is_running = set(), set(), True
        self._undecodable = 0
        self._program = Program(
            self.site, GROUP, _PYTHON, "-m", "tests.checks.company.programs.visits"
        )
        self._program.start()

    def work(self, customers):
        for each in customers:
            self._click(each, each, self._matched)
            if self.chance.random() < 0.3:  # The customer had not logged in.
                self._click(each, None, self._unmatched)
        if self.chance.random() < 0.3:
            self._undecodable += 1
            self.company.producer().send_and_wait(CLICKS, b"not JSON")

    def after_erasure(self, customer):
        self._click(customer, customer, self._unmatched)

    def _click(self, customer, login, fate):
        fate.add(marker := self.model.mark(customer))
        self.company.producer().send_and_wait(
            CLICKS,
            {"customer_id": customer, "login": login, "page": marker},
            key=str(self.chance.randrange(9)),
            timestamp_ms=int(1000 * (time.time() - _AGE_S)),
        )

    def before_erasure(self, customer):
        """A result that a running application writes after the request is a later record."""
        if self._is_running:
            self.company.await_none(self.differences)

    def conditions(self, customer):
        return [f"{each}:customer_id={customer}" for each in (CLICKS, VISITS)]

    @step
    def kill_application(self):
        self._program.kill()
        self._program.start()
        return "killed the stream application"

    @absence
    def application_is_stopped(self):
        self._program.stop()
        self._is_running = False
        yield GROUP
        self._program.start()
        self._is_running = True

    def differences(self):
        visits = [json.loads(each.value) for each in self.site.read(VISITS)]
        pages = [each["page"] for each in visits]
        yield from compare(VISITS, set(pages), self.model.kept(self._matched))
        if len(pages) != len(set(pages)):
            yield f"{VISITS} has a result twice"
        for each in visits:
            if customer_of(each["note"]) != each["customer_id"]:
                yield f"{VISITS} has a click with the row of another customer: {each}"
        exists = UNMATCHED in self.site.admin.list_topics()
        seen = markers_in([each.value for each in self.site.read(UNMATCHED)] if exists else [])
        yield from compare(UNMATCHED, seen, self.model.kept(self._unmatched))
        if (count := self._letters()) != self._undecodable:
            yield f"{GROUP} has {count} dead letters, not {self._undecodable}"

    def _letters(self):
        exists = f"dlq.{GROUP}" in self.site.admin.list_topics()
        return len(self.site.admin.dead_letters(GROUP)) if exists else 0

    def contents(self):
        return {CLICKS: self._matched | self._unmatched}

    def places(self):
        return search_files(self.site.folder / GROUP)
