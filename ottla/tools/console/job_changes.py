"""The forms that change a queue's jobs and dead letters. Each acts on what its page showed."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.dead_letters import pending_letters
from ottla.client.admin.job_lists import JobDescription
from ottla.client.admin.offset_sets import OffsetSet
from ottla.client.admin.purging import PurgeScope, preview_purge, purge
from ottla.client.admin.queue_readers import resend_warnings
from ottla.client.admin.queue_state import (
    QueueDescription,
    blocked_summary,
    letters_of,
    purge_summary,
    topic_ids_of,
)
from ottla.client.admin.transactions import find_blocking
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.wording import counted, named
from ottla.tools.console.forms import Question, fingerprint
from ottla.tools.console.group_resets import offsets_in, offsets_text
from ottla.tools.console.page import Page, address, number_in, sentence_of

RESENT_MAX: Final = 2_000
"""The most records that one click resends. The console shares its broker's event loop, and this
work touches single records."""

CALL_CHARACTERS_MAX: Final = 100
"""Of the task and the arguments by which a message names a job."""


async def topics_mark(admin: Admin, queue: QueueDescription) -> str:
    """Return what a form carries, because a recreated topic has other jobs under the same ids."""
    return fingerprint(*await topic_ids_of(admin, queue))


async def change_jobs(page: Page) -> Response:
    """Cancel or advance the jobs that a page listed, or purge their queue."""
    form, admin = await page.form(), await page.admin()
    name, action, ids = form.get("queue", ""), form.get("action"), form.get("ids", "").split()
    if action == "purge":
        return _go_back(page, form, await _purge(page, name))
    if action not in ("cancel", "run-now"):
        raise InvalidRequestError(f"action is {action!r}; use cancel, run-now or purge")
    mark = await _checked_mark(admin, await admin.describe_queue(name), form)
    job = await _only_job(admin, name, ids)
    jobs, which = counted(len(ids), "job"), _named_jobs(name, ids, job)
    if job is not None and form.get("shown", shown := fingerprint(job.identity)) != shown:
        done = f"Nothing was changed: job {job.id} was replaced after the page had shown it."
        return _go_back(page, form, done)
    if action == "cancel":
        says = [f"this permanently cancels {which}"]
        await _confirm(page, f"Cancel {jobs}", says, mark, ids, job and job.identity, job=job)
        verb, count = "Cancelled", await admin.cancel_jobs(name, ids)
    else:
        if len(ids) > 1:
            says = [f"this delivers {which} ahead of time"]
            await _confirm(page, f"Run {jobs} now", says, mark, ids)
        verb, count = "Ended the wait of", await admin.run_jobs_now(name, ids)
    done = f"{verb} {which}."
    if count < len(ids):
        why = "had already become due, started or finished"
        done = f"Nothing was changed: {which} {why}."
        if count:
            done = f"{verb} {count:,} of the {which}. The rest {why}."
    return _go_back(page, form, done)


async def resolve_letters(page: Page) -> Response:
    """Resend or discard the letters that a page listed; later ones are not affected."""
    form, admin = await page.form(), await page.admin()
    name, action = form.get("queue", ""), form.get("action")
    listed = OffsetSet.parse(form.get("ids", "").split(","))
    if action not in ("resend", "discard"):
        raise InvalidRequestError(f"action is {action!r}; use resend or discard")
    if action == "resend" and listed.count > RESENT_MAX:
        raise InvalidRequestError(f"the console resends at most {RESENT_MAX:,} letters at a time")
    queue = await admin.describe_queue(name)
    mark = await _checked_mark(admin, queue, form)
    if not (ids := listed & await pending_letters(admin, await letters_of(admin, name))):
        done = f"Nothing was changed: queue {name} no longer has the {_named_letters(listed)}."
        return _go_back(page, form, done)
    letters = counted(ids.count, "dead letter")
    if action == "discard":
        says = [f"this permanently discards the {_named_letters(ids)} of queue {name}"]
        job = await _only_job(admin, name, ids.texts()) if ids.count == 1 else None
        await _confirm(page, f"Discard {letters}", says, mark, ids.texts(), job=job)
    elif says := await resend_warnings(admin, name, queue.topics):
        await _confirm(page, f"Send {letters} again", says, mark, ids.texts(), says)
    resolve = admin.resend_dead_letters if action == "resend" else admin.discard_dead_letters
    outcome = await resolve(name, ids.texts())
    which = f" ({named(ids.texts())})" if outcome.count == ids.count else ""
    verb = "Resent" if action == "resend" else "Discarded"
    done = f"{verb} {counted(outcome.count, 'dead letter')} of queue {name}{which}."
    for letter_id, reason in list(outcome.skipped.items())[:1]:
        raise InvalidRequestError(
            f"{done} Kept {len(outcome.skipped):,} that could not be resent. Dead letter "
            f"{letter_id}: {reason}"
        )
    return _go_back(page, form, done)


async def _purge(page: Page, name: str) -> str:
    """Cancel the jobs that the question counted, and return the message."""
    form, admin = await page.form(), await page.admin()
    queue, scope = await preview_purge(admin, name)
    await page.confirm(
        Question(
            f"Purge queue {name}",
            [sentence_of(purge_summary(queue))],
            facts=[name, await topics_mark(admin, queue)],
            back=_back(form),
            fields={
                "ends": offsets_text(scope.ends),
                "uncounted": offsets_text({it: 0 for it, end in scope.ends.items() if end is None}),
                "schedule_end": "" if scope.schedule_end is None else str(scope.schedule_end),
            },
            leave="Back",
            is_dangerous=True,
            template="purge.html",
            values={
                "queue": queue,
                "blocking": await find_blocking(admin, queue.blocked_partitions),
            },
        )
    )
    ends: dict[TopicPartition, int | None] = dict.fromkeys(offsets_in(form.get("uncounted", "")))
    ends |= offsets_in(form.get("ends", ""))
    end = form.get("schedule_end", "0")
    shown = PurgeScope(ends, number_in("schedule_end", end) if end else None)
    done = f"Purged {counted(await purge(admin, name, shown), 'job')} of queue {name}."
    if blocked := await blocked_summary(admin, queue):
        done += f" Not purged: {blocked}."
    return done


async def _checked_mark(admin: Admin, queue: QueueDescription, form: Mapping[str, str]) -> str:
    mark = await topics_mark(admin, queue)
    if form.get("topics", mark) != mark:
        raise InvalidRequestError(
            f"nothing was changed: the topics of queue {queue.name} are no longer those that the "
            "page showed, so its ids may mean other jobs; open the queue again"
        )
    return mark


async def _confirm(
    page: Page, title: str, says: Sequence[str], *facts: object, job: JobDescription | None = None
) -> None:
    sentences, back = [sentence_of(each) for each in says], _back(await page.form())
    decoded = (await (await page.decoding()).decode_list([job]))[0] if job else None
    await page.confirm(
        Question(
            title,
            sentences,
            facts,
            back,
            leave="Back",
            is_dangerous=True,
            template="job_change.html",
            values={"job": job, "decoded": decoded},
        )
    )


async def _only_job(admin: Admin, name: str, ids: Sequence[str]) -> JobDescription | None:
    with suppress(OttlaError):  # Changing a job needs fewer rights than reading it.
        return await admin.describe_job(name, ids[0]) if len(ids) == 1 else None
    return None


def _named_jobs(name: str, ids: Sequence[str], job: JobDescription | None) -> str:
    if len(ids) != 1:
        return f"{counted(len(ids), 'job')} of queue {name} ({named(ids)})"
    call = str(job.call) if job and job.call else ""
    call = call if len(call) <= CALL_CHARACTERS_MAX else f"{call[:CALL_CHARACTERS_MAX]}…"
    return f"job {ids[0]} of queue {name}" + (f", {call}" if call else "")


def _named_letters(ids: OffsetSet) -> str:
    if ids.count == 1:
        return f"dead letter {ids.texts()[0]}"
    return f"{counted(ids.count, 'dead letter')} ({named(ids.texts())})"


def _origin(form: Mapping[str, str]) -> tuple[tuple[str, ...], dict[str, str]]:
    """Return the path and the query of the page that has the form."""
    if not form.get("state"):
        return ("queues", form.get("queue", "")), {}
    return ("jobs",), {key: form.get(key, "") for key in ("queue", "state", "find")}


def _back(form: Mapping[str, str]) -> str:
    parts, query = _origin(form)
    return address(*parts, **query)


def _go_back(page: Page, form: Mapping[str, str], done: str) -> Response:
    parts, query = _origin(form)
    return page.go_to(*parts, **query, done=done)
