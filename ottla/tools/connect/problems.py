"""Decides whether a connector needs attention, for commands, health checks and metrics alike."""

from collections.abc import Mapping
from enum import Enum
from typing import Final

from ottla.model.wording import as_size, counted, named, plural
from ottla.tools.connect.reports import Report
from ottla.tools.connect.tasks import FAILED, RUNNING


class Problem(Enum):
    """What can be wrong with a connector."""

    FAILED = "failed"
    NO_DATABASE = "no database"
    """Debezium retries a lost connection for ever, and its task counts as running meanwhile."""
    TOPICS_STOPPED = "topics stopped"
    """A loader cannot write some of its tables, and continues with the others."""
    DEAD_LETTERS = "dead letters"
    """A loader has set records aside, so its tables lack them."""
    SLOT_LOST = "slot lost"
    WAL_RETAINED = "WAL retained"
    UNTRANSLATED = "untranslated"
    """A group has an offset in another cluster but none here, so it could skip records."""


FAILURES: Final = frozenset(
    {Problem.FAILED, Problem.NO_DATABASE, Problem.TOPICS_STOPPED, Problem.SLOT_LOST}
)
"""With any of these, changes do not reach their copy."""

_REASONS_MAX: Final = 3
"""A missing privilege can stop hundreds of topics."""


def problems_of(report: Report) -> dict[Problem, str]:
    """Return each problem as the end of a sentence about the connector."""
    problems, slot = {}, report.slot
    if slot is not None and slot.is_lost:
        problems[Problem.SLOT_LOST] = (
            "has lost its replication slot: PostgreSQL removed changes that it had not read"
        )
    elif report.status.state == FAILED:
        problems[Problem.FAILED] = f"has failed: {report.status.reason}"
    elif (database := slot or report.loads) is not None and database.error:
        problems[Problem.NO_DATABASE] = f"cannot query its database: {database.error}"
    if report.loads is not None and report.loads.stopped:
        problems[Problem.TOPICS_STOPPED] = f"has stopped loading {_reasons(report.loads.stopped)}"
    if report.loads is not None and report.loads.dead_letters:
        problems[Problem.DEAD_LETTERS] = f"has {counted(report.loads.dead_letters, 'dead letter')}"
    if slot is not None and slot.retained_bytes is not None:
        retains = f"makes PostgreSQL retain {as_size(slot.retained_bytes)} of WAL"
        if slot.limit_bytes and slot.retained_bytes > slot.limit_bytes // 2:
            limit = f"{as_size(slot.limit_bytes)} (max_slot_wal_keep_size)"
            problems[Problem.WAL_RETAINED] = f"{retains}, and loses its slot at {limit}"
        elif slot.retained_bytes > slot.warning_bytes:
            limit = f"{as_size(slot.warning_bytes)} (ottla.wal.warning.bytes)"
            problems[Problem.WAL_RETAINED] = f"{retains}, more than {limit}"
    if groups := sorted({each.group for each in report.commits if each.translated is None}):
        problems[Problem.UNTRANSLATED] = (
            f"has not translated all offsets of {plural(len(groups), 'group')} {named(groups)}, "
            "which could skip unread records after a move"
        )
    return problems


def state_of(report: Report) -> str:
    """Return Kafka Connect's state, or ``FAILING`` if it runs, but changes do not arrive."""
    is_failing = report.status.state == RUNNING and not FAILURES.isdisjoint(problems_of(report))
    return "FAILING" if is_failing else report.status.state


def progress_of(report: Report) -> str:
    """Return how far a connector's snapshot is, or which tables a loader is filling."""
    if report.loads is not None and report.loads.copying:
        return f"in progress: the copy of {named(report.loads.copying)} is incomplete"
    return str(report.snapshot or "")


def _reasons(stopped: Mapping[str, str]) -> str:
    reasons = [f"topic {topic}: {reason}" for topic, reason in sorted(stopped.items())]
    if others := sorted(stopped)[_REASONS_MAX:]:
        reasons[_REASONS_MAX:] = [f"{plural(len(others), 'topic')} {named(others)}"]
    return "; and ".join(reasons)


def all_warnings(report: Report) -> list[str]:
    """Return what to show beside a connector's state and the reason for its failure."""
    problems = problems_of(report).items()
    return [
        *(f"it {text}" for kind, text in problems if kind is not Problem.FAILED),
        *report.warnings,
    ]
