"""Implements the ``ottla queue`` commands for single jobs."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import asdict
from typing import Final

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, say
from ottla.cli.queue.letters import CELL_CHARACTERS_MAX, cell_of
from ottla.cli.records.record_json import encode_fields
from ottla.client.admin.admin import Admin
from ottla.client.admin.job_lists import JobDescription, JobPage, JobState
from ottla.model.wording import counted, duration

_COLUMNS: Final = {
    "waiting": ("id", "age", "attempts", "job"),
    "running": ("id", "worker", "for", "attempts", "job"),
    "retrying": ("id", "due in", "attempts", "error", "job"),
    "scheduled": ("id", "due in", "job"),
    "dead": ("id", "age", "attempts", "error", "job"),
}


def list_(
    connection: Connection,
    name: str,
    state: JobState,
    *,
    cursor: str | None,
    limit: int,
    search: str,
    as_json: bool,
) -> None:
    """List jobs. A search continues until it has enough of them, or has examined all."""

    async def call(admin: Admin) -> JobPage:
        found: list[JobDescription] = []
        after = cursor
        while True:
            page = await admin.list_jobs(
                name, state, cursor=after, limit=limit - len(found), search=search
            )
            found += page.jobs
            if (after := page.next_cursor) is None or len(found) >= limit:
                return JobPage(found, after)

    page = with_admin(connection, call)
    if as_json:
        jobs = [_as_document(each) for each in page.jobs]
        print_json({"jobs": jobs, "next_cursor": page.next_cursor})
        return
    if page.jobs:
        columns = _COLUMNS[state]
        print_table(columns, [[row[each] for each in columns] for row in map(_cells, page.jobs)])
    else:
        say(f"queue {name} has no {'such ' if search or cursor else ''}{state} jobs")
    if page.next_cursor is not None:
        say(f"for more, add --after {page.next_cursor}")


def change(connection: Connection, name: str, ids: Sequence[str], *, cancels: bool) -> None:
    """Cancel jobs or run them now; fail if any of them was not in a state for that."""
    selected = list(dict.fromkeys(ids))
    method = Admin.cancel_jobs if cancels else Admin.run_jobs_now
    count = with_admin(connection, lambda admin: method(admin, name, selected))
    print(f"{'cancelled' if cancels else 'released'} {counted(count, 'job')} of queue {name}")
    if count < len(selected):
        states = "waiting, retrying or scheduled" if cancels else "retrying or scheduled"
        raise CommandError(
            f"{counted(len(selected) - count, 'job')} did not change; only {states} jobs can"
        )


def purge(connection: Connection, name: str, *, yes: bool, as_json: bool) -> None:
    """Show what would be lost, ask, and purge a queue."""
    queue = with_admin(connection, lambda admin: admin.describe_queue(name))
    scheduled = "an unknown number of" if queue.scheduled is None else f"{queue.scheduled:,}"
    say(
        f"queue {name} has {queue.waiting:,} waiting, {queue.retrying:,} retrying and {scheduled} "
        "scheduled jobs; running and dead jobs are kept"
    )
    confirm(f"Purge queue {name}?", yes=yes)
    count = with_admin(connection, lambda admin: admin.purge_queue(name))
    if as_json:
        print_json({"queue": name, "purged": count})
    else:
        print(f"purged {counted(count, 'job')} of queue {name}")


def _cells(job: JobDescription) -> dict[str, object]:
    now_ms = time.time() * 1000
    age = _seconds(now_ms - (job.since_ms or now_ms))
    if job.call is None:
        text = (job.value or b"-")[: 4 * CELL_CHARACTERS_MAX + 1].decode(errors="replace")
    else:
        text = f"{job.call.name}({job.call.arguments})"
    return {
        "id": job.id,
        "age": age,
        "for": age,
        "due in": _seconds((job.due_ms or now_ms) - now_ms),
        "attempts": job.attempts,
        "worker": cell_of(job.worker),
        "error": cell_of(job.error or "-"),
        "job": cell_of(text),
    }


def _seconds(span_ms: float) -> str:
    return duration(1000 * max(0, int(span_ms / 1000)))


def _as_document(job: JobDescription) -> dict[str, object]:
    document = {key: value for key, value in asdict(job).items() if key not in ("key", "value")}
    document |= encode_fields(job.key, job.value, ())
    document.pop("headers", None)
    return document
