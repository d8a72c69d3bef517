"""Django's tasks, whose results have their arguments from the moment that they are enqueued."""

import sys
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from django.core.management import call_command
from django.tasks.exceptions import TaskResultDoesNotExist

from tests.checks.company.feature import OFFICER, Feature
from tests.checks.company.model import compare, markers_in
from tests.checks.company.programs import receipts
from tests.checks.company.programs.receipts import QUEUE
from tests.checks.company.site import Program

SENDER, WORKER = "till", "printer"
STATUSES = {"printed": "SUCCESSFUL", "rejected": "FAILED", "retried": "READY", "postponed": "READY"}


class Receipts(Feature):
    IS_HEAVY = True

    def start(self):
        for each in (SENDER, WORKER):
            self.site.allow(each, "create,read,write topic django---states")
            self.site.allow(each, f"write topic {QUEUE}", "write topic __scheduled_records")
        self.site.allow(
            WORKER,
            f"read topic {QUEUE}",
            f"read,describe-configs group {QUEUE}",
            f"read topic dlq.{QUEUE}*",
        )
        self.site.allow(OFFICER, f"read,delete topic {QUEUE}")
        backoff = {f"share.retry.backoff{x}.ms": "3600000" for x in ("", ".max")}
        self.site.admin.create_queue(QUEUE, configs=backoff)
        self._task, self._sent = receipts.configure(self.site.profile(SENDER)), {}
        call_command("migrate", verbosity=0)
        work = f"from {receipts.__name__} import work; work()"
        Program(self.site, WORKER, sys.executable, "-c", work).start()

    def welcome(self, customers):
        for customer in customers:
            for fate in STATUSES:
                self._enqueue(customer, fate)

    def work(self, customers):
        self._enqueue(customers[0], self.chance.choice([*STATUSES]))

    def _enqueue(self, customer, fate):
        task, marker = self._task, self.model.mark(customer)
        if fate == "postponed":
            task = task.using(run_after=datetime.now(UTC) + timedelta(hours=1))
        self._sent[marker] = task.enqueue(customer_id=customer, note=marker, fate=fate).id, fate

    def conditions(self, customer):
        return [f"{QUEUE}:kwargs.customer_id={customer}"]

    def differences(self):
        seen = set()
        for result_id, fate in self._sent.values():
            with suppress(TaskResultDoesNotExist):
                result = self._task.get_result(result_id)
                seen |= (found := markers_in([result.kwargs, result.errors]))
                if found and result.status != STATUSES[fate]:
                    yield f"the {fate} task {found} is {result.status}"
        yield from compare("Django's results", seen, self.model.kept(self._sent))
