"""Implements the ``ottla queue`` commands for single jobs."""

import time
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm, confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import (
    CELL_CHARACTERS_MAX,
    cell_of,
    print_facts,
    print_json,
    print_table,
    printable,
    say,
)
from ottla.cli.previewed_topics import PreviewedTopics
from ottla.cli.queue.letters import as_document
from ottla.cli.records.decoding import Decoding
from ottla.client.admin import purging
from ottla.client.admin.admin import Admin
from ottla.client.admin.job_lists import JobDescription, JobPage, JobSearch, JobState, list_jobs
from ottla.client.admin.queue_state import blocked_summary, purge_summary
from ottla.client.schemas.decoder import NOT_DECODED, DecodedRecord
from ottla.common.schemas.codec.framing import has_frames
from ottla.model.wording import counted, duration
from ottla.tools.stakes.deletions import of_cancelling
from ottla.tools.stakes.group_settings import has_jobs

_COLUMNS: Final = {
    "waiting": ("id", "age", "attempts", "job"),
    "running": ("id", "worker", "running for", "attempts", "job"),
    "retrying": ("id", "due in", "attempts", "error", "job"),
    "scheduled": ("id", "due in", "job"),
    "dead": ("id", "age", "attempts", "error", "job"),
}


class Wanted(Struct, frozen=True):
    """The jobs to list."""

    state: JobState
    cursor: str | None
    limit: int
    search: str


def list_(
    connection: Connection, name: str, wanted: Wanted, *, as_json: bool, registry_url: str | None
) -> None:
    """List jobs."""

    async def call(admin: Admin) -> tuple[JobPage, list[DecodedRecord]]:
        decoder = Decoding(connection, registry_url).decoder if wanted.search else None
        page = await _find(admin, name, wanted, JobSearch(wanted.search, decoder))
        return page, await _decoded(connection, registry_url, page.jobs)

    page, decoded = with_admin(connection, call)
    if as_json:
        jobs = list(map(as_document, page.jobs, decoded, strict=False))
        print_json({"jobs": jobs, "next_cursor": page.next_cursor})
        return
    if page.jobs:
        columns, rows = _COLUMNS[wanted.state], map(_cells, page.jobs, decoded, strict=False)
        print_table(columns, [[row[each] for each in columns] for row in rows], has_ids=True)
    elif wanted.search or wanted.cursor:
        say(f"queue {name} has no such {wanted.state} jobs")
    else:
        say(f"queue {name} has no {wanted.state} jobs{_others(connection, name)}")
    if page.next_cursor is not None:
        say(f"for more, add --after {page.next_cursor}")


async def _find(admin: Admin, name: str, wanted: Wanted, search: JobSearch) -> JobPage:
    """Follow the cursors until there are enough jobs, or all are examined."""
    found: list[JobDescription] = []
    cursor = wanted.cursor
    while True:
        room = wanted.limit - len(found)
        page = await list_jobs(
            admin, name, wanted.state, cursor=cursor or "", limit=room, search=search
        )
        found += page.jobs
        if (cursor := page.next_cursor) is None or len(found) >= wanted.limit:
            return JobPage(jobs=found, next_cursor=cursor)


async def _decoded(
    connection: Connection, registry_url: str | None, jobs: Sequence[JobDescription]
) -> list[DecodedRecord]:
    if not has_frames(jobs):
        return [NOT_DECODED] * len(jobs)
    return await Decoding(connection, registry_url).decode_list(jobs, lambda job: f"job {job.id}")


def _others(connection: Connection, name: str) -> str:
    queue = with_admin(connection, lambda admin: admin.describe_queue(name))
    counts = queue.waiting, queue.locked, queue.retrying, queue.scheduled, queue.dead
    others = [f"{count:,} {state}" for state, count in zip(_COLUMNS, counts, strict=True) if count]
    text = f"; select the others with --state: {', '.join(others)}" if others else ""
    if queue.blocked:
        text += f"; {with_admin(connection, lambda admin: blocked_summary(admin, queue))}"
    return text


def show(
    connection: Connection, name: str, job_id: str, *, as_json: bool, registry_url: str | None
) -> None:
    """Print one job."""

    async def call(admin: Admin) -> tuple[JobDescription, DecodedRecord]:
        if (job := await admin.describe_job(name, job_id)) is None:
            raise CommandError(
                f"queue {name} has no job {job_id}; it may have finished, or have a new id "
                "because it became due or dead"
            )
        return job, (await _decoded(connection, registry_url, [job]))[0]

    job, decoded = with_admin(connection, call)
    if as_json:
        print_json(as_document(job, decoded))
        return
    cells = _cells(job, decoded)
    facts = {"id": job.id, "state": job.state}
    facts |= {
        each: str(cells[each]) for each in _COLUMNS[job.state] if each not in {"error", "job"}
    }
    if job.call is not None:
        facts |= {"task": str(job.call), "task id": job.call.task_id}
    facts["value"] = _value(job, decoded).decode(errors="replace")
    print_facts({key: printable(text) for key, text in facts.items()})
    if job.error:
        print("", *map(printable, job.error.split("\n")), sep="\n")


def cancel(
    connection: Connection, name: str, ids: Sequence[str], *, yes: bool, as_json: bool
) -> None:
    """Ask, and cancel jobs."""
    previewed, selected = PreviewedTopics(connection, [name]), list(dict.fromkeys(ids))
    stakes = with_admin(connection, lambda admin: of_cancelling(admin, name, selected))
    confirm_stakes(stakes, "Cancel them?", yes=yes)
    count = previewed.change(lambda admin: admin.cancel_jobs(name, selected))
    _report(name, selected, count, cancels=True, as_json=as_json)


def run_now(connection: Connection, name: str, ids: Sequence[str], *, as_json: bool) -> None:
    """End the wait of jobs."""
    selected = list(dict.fromkeys(ids))
    count = with_admin(connection, lambda admin: admin.run_jobs_now(name, selected))
    _report(name, selected, count, cancels=False, as_json=as_json)


def _report(
    name: str, selected: Sequence[str], count: int, *, cancels: bool, as_json: bool
) -> None:
    """Print how many jobs have changed; fail if any of them was not in a state for that."""
    if as_json:
        print_json({"queue": name, "changed": count, "unchanged": len(selected) - count})
    else:
        verb = "cancelled" if cancels else "ended the wait of"
        print(f"{verb} {counted(count, 'job')} of queue {name}")
    if count < len(selected):
        states = "waiting, retrying or scheduled" if cancels else "retrying or scheduled"
        raise CommandError(
            f"{counted(len(selected) - count, 'job')} did not change; specify {states} jobs"
        )


def purge(connection: Connection, name: str, *, yes: bool, as_json: bool) -> None:
    """Show what would be lost, ask, and cancel those jobs of a queue."""
    previewed = PreviewedTopics(connection, [name])
    queue, scope = with_admin(connection, lambda admin: purging.preview_purge(admin, name))
    if queue.blocked:
        blocked = with_admin(connection, lambda admin: blocked_summary(admin, queue))
        say(f"warning: {blocked}; a purge keeps blocked jobs")
    if has_jobs(queue):
        say(purge_summary(queue))
        confirm(f"Purge queue {name}?", yes=yes)
    count = previewed.change(lambda admin: purging.purge(admin, name, scope))
    if as_json:
        print_json({"queue": name, "purged": count})
    else:
        print(f"purged {counted(count, 'job')} of queue {name}")


def _value(job: JobDescription, decoded: DecodedRecord) -> bytes:
    return (decoded.value and decoded.value.json) or job.value or b"-"


def _cells(job: JobDescription, decoded: DecodedRecord) -> dict[str, object]:
    now_ms = time.time() * 1000
    age = _seconds(now_ms - job.since_ms) if job.since_ms and job.since_ms > 0 else "-"
    if job.call is None:
        text = _value(job, decoded)[: 4 * CELL_CHARACTERS_MAX + 1].decode(errors="replace")
    else:
        text = str(job.call)
    return {
        "id": job.id,
        "age": age,
        "running for": age,
        "due in": _seconds((job.due_ms or now_ms) - now_ms),
        "attempts": job.attempts,
        "worker": cell_of(job.worker),
        "error": cell_of(job.error.partition("\n")[0] or "-"),
        "job": cell_of(text),
    }


def _seconds(span_ms: float) -> str:
    return duration(1000 * max(0, int(span_ms / 1000)))
