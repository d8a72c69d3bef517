"""Celery's tasks, whose results the erasure must reach without being told of their topic."""

import sys

from tests.checks.company.feature import OFFICER, Feature, step
from tests.checks.company.model import compare, markers_in
from tests.checks.company.programs.invoices import QUEUE, application
from tests.checks.company.site import Program

SENDER, WORKER = "billing", "biller"
_WORKER = (
    "-m celery -A tests.checks.company.programs.invoices worker --pool threads --concurrency 2"
)
_QUIET = "--without-gossip --without-mingle --without-heartbeat"


class Invoices(Feature):
    IS_HEAVY = True

    def start(self):
        for each in (SENDER, WORKER):
            self.site.grant(each, f"--celery {QUEUE}")
        self.site.grant(OFFICER, f"--erase {QUEUE}")
        self._app = self.site.enter_context(application(profile=self.site.profile(SENDER)))
        self._results = {}
        self._worker = Program(self.site, WORKER, sys.executable, *f"{_WORKER} {_QUIET}".split())
        self._worker.start()

    def welcome(self, customers):
        for each in customers:
            self._send(each, fails=False)
            self._send(each, fails=True)
            self._send(each, fails=False, countdown=3600)

    def work(self, customers):
        self._send(customers[0], fails=self.chance.random() < 0.5)

    def _send(self, customer, *, fails, **options):
        arguments = {"customer_id": customer, "note": self.model.mark(customer), "fails": fails}
        result = self._app.send_task("bill", kwargs=arguments, **options)
        if not options:
            self._results[arguments["note"]] = result.id

    def conditions(self, customer):
        return [f"{QUEUE}:kwargs.customer_id={customer}"]

    @step
    def kill_celery_worker(self):
        self._worker.kill()
        self._worker.start()
        return "killed Celery's worker"

    def differences(self):
        read = self._app.backend.get_task_meta
        results = [read(each, cache=False).get("result") for each in self._results.values()]
        return compare("Celery's results", markers_in(results), self.model.kept(self._results))
