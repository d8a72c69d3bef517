"""Pages of a queue's jobs: a list per state, and one job."""

import time
from typing import Final, cast

from starlette.responses import Response

from ottla.client.admin.job_lists import JobDescription, JobPage, JobSearch, JobState, list_jobs
from ottla.client.admin.offset_sets import OffsetSet
from ottla.client.admin.transactions import find_blocking
from ottla.tools.console.job_changes import RESENT_MAX, topics_mark
from ottla.tools.console.markup import matches_of
from ottla.tools.console.pace import Pacer
from ottla.tools.console.page import Page, address
from ottla.tools.console.record import CHARACTERS_SHOWN
from ottla.tools.console.text import form_of, shown_as

ROWS: Final = 50

SEARCH_S: Final = 0.3
"""After this, a search shows what it has found, and a link that continues it."""


async def jobs_page(page: Page) -> Response:
    """List the jobs in one state."""
    name, state = page.request.query_params.get("queue", ""), page.asked("state", "running")
    admin = await page.admin()
    queue, found = await admin.describe_queue(name), JobPage(jobs=[], next_cursor=None)
    mark = await topics_mark(admin, queue)
    if state != "dead" or queue.dead_letter_topic or queue.dead_letter_error:
        found = await _find(page, name, cast(JobState, state))
    asked = {"queue": name, "state": state, "find": page.asked("find")}
    pending = OffsetSet.parse(queue.dead_letter_ids or ())
    return await page.render(
        "jobs.html",
        queue=queue,
        mark=mark,
        blocking=await find_blocking(admin, queue.blocked_partitions),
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
    cursor: str | None = page.asked("after")
    search = JobSearch(page.asked("find"), (await page.viewer()).decoder)
    while True:
        began_s, room = time.process_time(), ROWS - len(jobs)
        found = await list_jobs(admin, name, state, cursor=cursor or "", limit=room, search=search)
        jobs += found.jobs
        cursor = found.next_cursor
        is_full = len(jobs) == ROWS or (jobs and not search.text)
        if cursor is None or is_full or time.monotonic() > deadline_s:
            return JobPage(jobs=jobs, next_cursor=cursor)
        await pacer.worked(time.process_time() - began_s)


async def job_page(page: Page) -> Response:
    """Show one job with its error and its record."""
    admin, name = await page.admin(), page.request.query_params.get("queue", "")
    queue = await admin.describe_queue(name)
    mark = await topics_mark(admin, queue)
    job, value = await admin.describe_job(name, page.asked("id")), None
    if job is not None and job.value is not None:
        decoded = (await (await page.decoding()).decode(job)).value
        data = job.value if decoded is None or decoded.json is None else decoded.json
        value = shown_as(form_of(data), data, characters_max=CHARACTERS_SHOWN)
    return await page.render(
        "job.html",
        status=404 if job is None else 200,
        queue=queue,
        mark=mark,
        job_id=page.asked("id"),
        job=job,
        value=value,
    )
