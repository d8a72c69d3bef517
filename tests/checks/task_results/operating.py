"""An operator who revokes, cancels, purges, skips, resends and discards the jobs meant for that.

Everything is recorded before it is done. What fails in an outage is repeated in the next round.
"""

import json
import time
from base64 import b64decode
from contextlib import suppress
from pathlib import Path

from kombu.exceptions import OperationalError

from ottla.client.admin.job_lists import position_of
from ottla.model.errors import OttlaError
from tests.checks.task_results.plans import UNATTENDED
from tests.checks.task_results.record import note

QUEUES = ("celery", "django.default", "django.risky")
LATE_QUEUES = {
    prefix + name: name
    for prefix in ("", "django.")
    for name in sorted(set(UNATTENDED.values()))
    if prefix + name != "django.flushed"
}
_CONFIGS = {"share.delivery.count.limit": "4", "share.retry.backoff.ms": "100"}
_REPEAT_S = 5
"""A revocation is lost if the workers are dead."""


class Operator:
    """Without ``admin``, the broker is Redis."""

    def __init__(self, steps, app, admin):
        self._steps, self._app, self._admin = steps, app, admin
        self._letters, self._revoked_s = set(), {}
        self.may_delete = False
        """A job that is sent while its queue is deleted is not promised anything."""

    def create_queues(self):
        for name in (*QUEUES, *LATE_QUEUES):
            self._admin.create_queue(name, configs=_CONFIGS)

    def react(self, entries):
        for entry in entries:
            end = entry.id in self._steps and self._steps[entry.id].end
            if (end, entry.event) in {("is revoked", "sent"), ("is terminated", "started")}:
                self._revoke(entry.id, terminate=entry.event == "started")

    def make_round(self):
        for queue in (*QUEUES, *LATE_QUEUES):
            with suppress(OttlaError, OperationalError):
                if queue in QUEUES:
                    self._resolve_letters(queue)
                    self._cancel_postponed(queue)
                else:
                    self._empty(queue)

    def unfinished(self):
        described = map(self._admin.describe_queue, (*QUEUES, *LATE_QUEUES))
        return {
            it.name: count for it in described if (count := it.unfinished + (it.scheduled or 0))
        }

    def _revoke(self, name, *, terminate=False):
        note(name, "revoked")
        self._revoked_s[name] = time.monotonic()
        with suppress(OttlaError, OperationalError):
            self._app.control.revoke(name, terminate=terminate)

    def _jobs(self, queue, state):
        cursor = ""
        while cursor is not None:
            page = self._admin.list_jobs(queue, state, cursor=cursor)
            yield from ((job, _name_of(job.value)) for job in page.jobs)
            cursor = page.next_cursor

    def _resolve_letters(self, queue):
        for job, name in list(self._jobs(queue, "dead")):
            if (queue, job.id) not in self._letters:
                self._letters.add((queue, job.id))
                note(name, "dead", job.error[:200])
            end = name in self._steps and self._steps[name].end
            if end == "is resent":
                Path("marks", f"{name} mended").touch()
                note(name, "resent")
                self._admin.resend_dead_letters(queue, [job.id])
            elif end == "is discarded":
                note(name, "discarded")
                self._admin.discard_dead_letters(queue, [job.id])

    def _cancel_postponed(self, queue):
        for job, name in [*self._jobs(queue, "scheduled"), *self._jobs(queue, "retrying")]:
            end = name in self._steps and self._steps[name].end
            if end in {"is cancelled scheduled", "is cancelled retrying"}:
                note(name, "removed", end)
                self._admin.cancel_jobs(queue, [job.id])
            elif (
                end == "is revoked" and time.monotonic() > self._revoked_s.get(name, 0) + _REPEAT_S
            ):
                self._revoke(name)

    def _empty(self, queue):
        kind = LATE_QUEUES[queue]
        jobs = list(self._jobs(queue, "waiting"))
        jobs += self._jobs(queue, "scheduled") if kind == "purged" else ()
        if not jobs or (kind == "deleted" and not self.may_delete):
            return
        for _, name in jobs:
            note(name, "removed", kind)
        if kind == "cancelled":
            self._admin.cancel_jobs(queue, [job.id for job, _ in jobs])
        elif kind == "purged":
            self._admin.purge_queue(queue)
        elif kind == "deleted":
            self._admin.delete_queue(queue)
            self._admin.create_queue(queue, configs=_CONFIGS)
        elif kind == "skipped":
            positions = sorted(position_of(job.id) for job, _ in jobs)
            self._admin.reset_queue(queue, {where: offset + 1 for where, offset in positions})
        else:
            with self._app.connection_for_write() as connection:  # as `celery purge`
                connection.default_channel.queue_purge(queue)


def _name_of(value):
    """Return the id of a job's step, or for a callback ``errback of ID``."""
    message = json.loads(value)
    if "headers" not in message:
        return message["kwargs"]["step"]["id"]
    _, keywords, _ = json.loads(b64decode(message["body"]))
    if "owner" in keywords:
        return f"errback of {keywords['owner']}"
    return keywords["step"]["id"] if "step" in keywords else message["headers"]["id"]
