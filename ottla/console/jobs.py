"""Pages of a queue's jobs: a list per state, one job, and the forms that change them."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Final, cast

from starlette.responses import Response

from ottla.client.admin.job_lists import JobDescription, JobPage, JobState
from ottla.client.admin.offset_sets import OffsetSet
from ottla.client.admin.queue_state import purge_summary
from ottla.console.markup import matches_of
from ottla.console.pace import Pacer
from ottla.console.page import Page, address, sentence_of
from ottla.console.queues import RESENT_MAX
from ottla.console.record import CHARACTERS_SHOWN
from ottla.console.text import form_of, shown_as
from ottla.model.errors import InvalidRequestError
from ottla.model.wording import counted

ROWS: Final = 50

SEARCH_S: Final = 0.3
"""After this, a search shows what it has found, and a link that continues it."""


async def jobs_page(page: Page) -> Response:
    """List the jobs in one state."""
    name, state = page.request.query_params.get("queue", ""), page.asked("state", "running")
    queue = await (await page.admin()).describe_queue(name)
    found = JobPage([], None)
    if state != "dead" or queue.dead_letter_topic or queue.dead_letter_error:
        found = await _find(page, name, cast(JobState, state))
    asked = {"queue": name, "state": state, "find": page.asked("find")}
    pending = OffsetSet.parse(queue.dead_letter_ids or ())
    return await page.render(
        "jobs.html",
        queue=queue,
        state=state,
        jobs=found.jobs,
        decoded=await (await page.decoding()).decode_list(found.jobs),
        matches=matches_of(asked["find"], ignore_case=True),
        asked=asked,
        after=page.asked("after"),
        next_page=found.next_cursor and address("jobs", **asked, after=found.next_cursor),
        pending=pending,
        resent=pending.part(0, RESENT_MAX),
    )


async def _find(page: Page, name: str, state: JobState) -> JobPage:
    admin, pacer, deadline_s = await page.admin(), Pacer(), time.monotonic() + SEARCH_S
    jobs: list[JobDescription] = []
    cursor, search = page.asked("after") or None, page.asked("find")
    while True:
        began_s = time.process_time()
        found = await admin.list_jobs(
            name, state, cursor=cursor, limit=ROWS - len(jobs), search=search
        )
        jobs += found.jobs
        cursor = found.next_cursor
        is_full = len(jobs) == ROWS or (jobs and not search)
        if cursor is None or is_full or time.monotonic() > deadline_s:
            return JobPage(jobs, cursor)
        await pacer.worked(time.process_time() - began_s)


async def job_page(page: Page) -> Response:
    """Show one job with its error and its record."""
    admin, name = await page.admin(), page.request.query_params.get("queue", "")
    queue = await admin.describe_queue(name)
    job, value = await admin.describe_job(name, page.asked("id")), None
    if job is not None and job.value is not None:
        decoded = (await (await page.decoding()).decode(job)).value
        data = job.value if decoded is None or decoded.json is None else decoded.json
        value = shown_as(form_of(data), data, characters_max=CHARACTERS_SHOWN)
    return await page.render(
        "job.html",
        status=404 if job is None else 200,
        queue=queue,
        job_id=page.asked("id"),
        job=job,
        value=value,
    )


async def change_jobs(page: Page) -> Response:
    """Cancel or advance the jobs that a page listed, or purge their queue."""
    form, admin = await page.form(), await page.admin()
    name, action, ids = form.get("queue", ""), form.get("action"), form.get("ids", "").split()
    back = {"queue": name, "state": form.get("state", ""), "find": form.get("find", "")}
    if action not in ("cancel", "run-now", "purge"):
        raise InvalidRequestError(f"action is {action!r}; use cancel, run-now or purge")
    if (action != "run-now" or len(ids) > 1) and not form.get("confirmed"):
        jobs = counted(len(ids), "job")
        title, says = f"Cancel {jobs}", f"this permanently cancels {jobs} of queue {name}"
        if action == "run-now":
            title, says = f"Run {jobs} now", f"this delivers {jobs} of queue {name} ahead of time"
        elif action == "purge":
            title, says = f"Purge queue {name}", purge_summary(await admin.describe_queue(name))
        return await page.ask(
            title,
            [sentence_of(says)],
            action="/jobs",
            fields={**form, "confirmed": "1"},
            back=address("jobs", **back) if back["state"] else address("queues", name),
            leave="Back",
            is_dangerous=True,
            status=409,
        )
    if action == "purge":
        done = f"Purged {counted(await admin.purge_queue(name), 'job')}."
    elif action == "cancel":
        done = _outcome("Cancelled", await admin.cancel_jobs(name, ids), ids)
    else:
        done = _outcome("Ended the wait of", await admin.run_jobs_now(name, ids), ids)
    if not back["state"]:
        return page.go_to("queues", name, done=done)
    return page.go_to("jobs", **back, done=done)


def _outcome(verb: str, count: int, ids: Sequence[str]) -> str:
    text = f"{verb} {counted(count, 'job')}."
    if count < len(ids):
        text += f" {counted(len(ids) - count, 'job')} had already become due, started or finished."
    return text
