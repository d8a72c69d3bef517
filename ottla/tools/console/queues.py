"""Pages of queues: the list, and the overview of one."""

import asyncio
import math
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from starlette.responses import Response

from ottla.client.admin.job_lists import JobDescription
from ottla.client.admin.jobs import JobCounts
from ottla.client.admin.offset_sets import OffsetSet
from ottla.client.admin.queue_state import QueueDescription, describe_queues
from ottla.client.admin.share_groups import QueuePartition
from ottla.client.admin.size_limits import TopicUsage, find_usages
from ottla.client.admin.transactions import find_blocking
from ottla.coordinator.delivery.history import MINUTE_MS
from ottla.model.errors import OttlaError
from ottla.model.wording import counted
from ottla.tools.console.charts import Chart, chart
from ottla.tools.console.job_changes import RESENT_MAX, topics_mark
from ottla.tools.console.page import Page, now_ms, sentence_of
from ottla.tools.console.text import number
from ottla.tools.health.finding import Severity

ROWS: Final = 50
PARTITIONS_SHOWN: Final = 500
LETTERS_SHOWN: Final = 5

HISTORY_TIMEOUT_S: Final = 1.0
"""A broker that hangs delays the page by this much, which then has no chart."""


async def queues_page(page: Page) -> Response:
    """List queues; of several pages, those with a finding of the checks first."""
    if name := page.request.query_params.get("name"):  # a name that a path cannot hold
        return await _queue_page(page, name)
    admin, asked = await page.admin(), {"find": page.asked("find")}
    listed = await admin.list_queues(on_incomplete=page.gaps.append)
    names = [each for each in listed if asked["find"].lower() in each.lower()]
    checked = None
    if len(names) > ROWS:
        checked = await (await page.viewer()).checkup.latest(is_refresh=page.is_refresh)
        worst = {
            each.queue: each.severity for each in reversed(checked.findings if checked else ())
        }
        names.sort(key=lambda name: worst.get(name, len(Severity)))
    skip = page.asked_number("skip", 0, most=len(names))
    shown = names[skip : skip + ROWS]
    found, usages = await asyncio.gather(describe_queues(admin, shown), find_usages(admin, shown))
    return await page.render(
        "queues.html",
        rows=[
            (name, None if isinstance(each, OttlaError) else each, _status(each, usages.get(name)))
            for name, each in found.items()
        ],
        count=len(names),
        is_unsorted=len(names) > ROWS and checked is None,
        skip=skip,
        pages=page.pages(("queues",), asked, skip=skip, rows=ROWS, count=len(names)),
        asked=asked,
    )


async def queue_page(page: Page) -> Response:
    """Show one queue."""
    return await _queue_page(page, page.path("queue"))


async def _queue_page(page: Page, name: str) -> Response:
    admin = await page.admin()
    queue = await admin.describe_queue(name)
    mark = await topics_mark(admin, queue)
    pending = OffsetSet.parse(queue.dead_letter_ids or ())
    jobs: Sequence[JobDescription] = ()
    why_none, is_day = queue.dead_letter_error, page.asked("chart") == "day"
    if pending:
        try:
            jobs = (await admin.list_jobs(name, "dead", limit=LETTERS_SHOWN)).jobs
        except OttlaError as error:
            why_none = str(error)
    usage, history = (await find_usages(admin, [name])).get(name), None
    with suppress(OttlaError, TimeoutError):
        async with asyncio.timeout(HISTORY_TIMEOUT_S):
            history = history_of(await admin.job_history(name), now_ms(), is_day=is_day)
    return await page.render(
        "queue.html",
        queue=queue,
        mark=mark,
        blocking=await find_blocking(admin, queue.blocked_partitions),
        condition=_status(queue, usage),
        usage=usage,
        partitions=_shown_partitions(queue),
        history=history,
        is_day=is_day,
        jobs=jobs,
        decoded=await (await page.decoding()).decode_list(jobs),
        why_none=why_none,
        resent=pending.part(0, RESENT_MAX),
        pending=pending,
    )


def _shown_partitions(queue: QueueDescription) -> Sequence[QueuePartition]:
    """Return the partitions to show.

    If there are too many, keep the unavailable and stuck ones, and those with old records.
    """
    if len(queue.partitions) <= PARTITIONS_SHOWN:
        return queue.partitions

    def urgency(each: QueuePartition) -> tuple[bool, bool, float]:
        oldest_ms = math.inf if each.oldest_timestamp_ms is None else each.oldest_timestamp_ms
        return not each.error, not each.archiving, oldest_ms

    return sorted(queue.partitions, key=urgency)[:PARTITIONS_SHOWN]


class History(NamedTuple):
    """The attempts of the last hour or day."""

    chart: Chart
    finished: int
    failed: int


def history_of(minutes: Sequence[JobCounts], wall_ms: int, *, is_day: bool) -> History:
    """Sum the counts per step, counting back from the current minute."""
    step_ms, steps = (15 * MINUTE_MS, 96) if is_day else (MINUTE_MS, 60)
    finished, failed = [0] * (steps + 1), [0] * (steps + 1)
    for each in minutes:
        if (step := max(0, wall_ms - each.start_ms) // step_ms) <= steps:
            finished[step] += each.finished
            failed[step] += each.failed
    series = {
        name: [(step * step_ms, counts[step]) for step in range(steps, -1, -1)]
        for name, counts in (("in", finished), ("failed", failed))
    }
    return History(chart(series, number, window_ms=steps * step_ms), sum(finished), sum(failed))


def _status(queue: QueueDescription | OttlaError, usage: TopicUsage | None) -> tuple[str, str, str]:
    """Return the level, the text and the explanation of a queue's badge."""
    if isinstance(queue, OttlaError):
        return "bad", "unavailable", sentence_of(queue)
    return next(_conditions(queue, usage))


def _conditions(
    queue: QueueDescription, usage: TopicUsage | None
) -> Iterator[tuple[str, str, str]]:
    """Yield the badges that apply, the most urgent first."""
    if queue.unavailable:
        yield "bad", "unavailable", sentence_of(queue.unavailable[0].error)
    if queue.topic_error:
        level, text = ("bad", "no topic") if queue.is_topic_deleted else ("idle", "unknown")
        yield level, text, sentence_of(queue.topic_error)
    if queue.archiving_error:
        yield "bad", "stuck", sentence_of(queue.archiving_error)
    if usage is not None and usage.is_nearly_full:
        yield ("bad", "full", str(usage)) if usage.is_full else ("warn", "nearly full", str(usage))
    if queue.blocked:
        yield "warn", "blocked", f"An open transaction blocks {counted(queue.blocked, 'job')}."
    if queue.unfinished and not queue.members:
        yield "warn", "no workers", ""
    if queue.dead_letter_ids:
        yield "warn", "dead letters", ""
    yield ("ok", "healthy", "") if queue.members else ("idle", "idle", "")
