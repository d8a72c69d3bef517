"""A queue whose jobs succeed, wait for a retry, become dead letters, or are scheduled.

A job's error quotes its marker, as errors quote addresses.
"""

from collections import defaultdict
from logging import CRITICAL, getLogger

from ottla.client import Job
from ottla.client.blocking import Admin, Worker
from tests.checks.company.feature import OFFICER, SHOP, Feature, step
from tests.checks.company.model import compare, markers_in

QUEUE = "emails"
HOUR_MS = 3_600_000
FATES = ("sent", "sent soon", "retrying", "dead", "scheduled")


class Emails(Feature):
    def start(self):
        allow = self.site.allow
        self.site.grant(SHOP, f"--schedule {QUEUE}")
        self.site.grant("mailer", f"--work {QUEUE}")
        allow("support", f"read topic {QUEUE}", f"describe,describe-configs group {QUEUE}")
        allow("support", f"read topic dlq.{QUEUE}*")
        self.site.grant(OFFICER, f"--erase {QUEUE}")
        backoff = {f"share.retry.backoff{x}.ms": str(HOUR_MS) for x in ("", ".max")}
        self.site.admin.create_queue(QUEUE, configs=backoff)
        self._jobs, self._sent = defaultdict(set), set()
        self._is_by_key = self.chance.random() < 0.5
        self._support = self.site.enter_context(Admin(profile=self.site.profile("support")))
        getLogger("ottla.client.worker").setLevel(CRITICAL)
        self.site.enter_context(Worker(QUEUE, self._send, profile=self.site.profile("mailer")))

    def _send(self, email: dict, job: Job):
        if email["fate"] == "dead":
            job.reject(f"{email['note']} is not an address")
        if email["fate"] == "retrying":
            raise ConnectionError(f"the mailbox of {email['note']} is full")
        self._sent.add(email["note"])

    def welcome(self, customers):
        self._enqueue((customer, fate) for customer in customers for fate in FATES)

    def work(self, customers):
        self._enqueue((customer, self.chance.choice(FATES)) for customer in customers)

    def _enqueue(self, jobs):
        producer, sent = self.company.producer(), []
        for customer, fate in jobs:
            self._jobs[fate].add(marker := self.model.mark(customer))
            email = {"customer_id": customer, "fate": fate, "note": marker}
            delay = {"sent soon": 1, "scheduled": HOUR_MS / 1000}.get(fate)
            sent.append(producer.send(QUEUE, email, key=str(customer), delay=delay))
        for each in sent:
            each.result()

    def topics_by_key(self):
        return [QUEUE] * self._is_by_key

    def conditions(self, customer):
        return [f"{QUEUE}:customer_id={customer}"] * (not self._is_by_key)

    @step
    def recreate_topic_of_queue(self):
        """Its dead letters stay, and its other jobs are lost."""
        self.company.await_none(self.differences)
        self.site.admin.delete_topics([QUEUE])
        self.site.admin.create_queue(QUEUE)
        del self._jobs["retrying"], self._jobs["scheduled"]
        return f"recreated the topic of the queue {QUEUE}"

    def differences(self):
        expected = self.model.kept(self._jobs["sent"] | self._jobs["sent soon"])
        yield from compare("the mailer", self.model.kept(self._sent), expected)
        for state in ("retrying", "dead", "scheduled"):
            yield from compare(state, self._listed(state), self.model.kept(self._jobs[state]))

    def contents(self):
        return {"__scheduled_records": self._jobs["scheduled"]}

    def _listed(self, state):
        found, cursor = set(), None
        while True:
            page = self._support.list_jobs(QUEUE, state, cursor=cursor)
            found |= markers_in(page.jobs)
            if (cursor := page.next_cursor) is None:
                return found
