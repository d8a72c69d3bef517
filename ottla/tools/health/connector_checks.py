"""Checks of Kafka Connect: a missing worker, and the problems of its connectors."""

from collections.abc import Iterator
from typing import Final

from ottla.model.replacing import replace
from ottla.model.wording import counted, named, plural
from ottla.tools.connect.problems import FAILURES, Problem, problems_of
from ottla.tools.health.commands import about
from ottla.tools.health.connector_facts import WORKER_SETTING
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

_CHECK: Final = "connectors"
_REMEDIES: Final = {
    Problem.FAILED: "Fix the cause, then restart the connector.",
    Problem.NO_DATABASE: "Check that PostgreSQL is running, and accepts the connector's user.",
    Problem.TOPICS_STOPPED: "Remove the cause in the destination; loading then continues.",
    Problem.DEAD_LETTERS: "Its tables lack these records. Fix their cause, then resend or discard "
    "them.",
    Problem.SLOT_LOST: "Remove the connector and add it again; keep its topics.",
    Problem.WAL_RETAINED: "Get the connector running, or remove it, before the database's disk is "
    "full. If it is running, look for a long transaction in the database.",
    Problem.UNTRANSLATED: "Before you move such a group, let it catch up in the source, or reset "
    "it to the earliest offset here.",
}


def check_worker(facts: Facts) -> Iterator[Finding]:
    """Find connectors without a worker, and a worker that cannot be asked."""
    connect = facts.connect
    if connect is None or connect.reports is not None:
        return
    if connect.recorded and connect.has_workers is False:
        connectors = f"{plural(len(connect.recorded), 'connector')} {named(connect.recorded)}"
        yield Finding(
            severity=Severity.ERROR,
            check=_CHECK,
            problem=f"No Kafka Connect worker is running for {connectors}: nothing is copied, and "
            "a source database retains its WAL.",
            remedy="Start a worker. Then remove any connector that you no longer need.",
            command="ottla connect up",
        )
    elif connect.has_workers or connect.is_configured:
        # A worker that runs may be busy, or closed to this machine.
        yield Finding(
            severity=Severity.WARNING if connect.has_workers is False else Severity.NOTE,
            check=_CHECK,
            problem=f"The Kafka Connect worker at {connect.worker} does not respond, so "
            "connectors were not fully checked.",
            remedy=f"Start the worker, or set {WORKER_SETTING} to its address. If it requires a "
            "password, set OTTLA_CONNECT_PASSWORD.",
        )


def check_connectors(facts: Facts) -> Iterator[Finding]:
    """Find connectors that copy nothing, retain too much WAL, or differ from their source."""
    if (connect := facts.connect) is None:
        return
    for name in connect.recorded_as_failed if connect.has_workers else ():
        yield _described(name, Severity.ERROR, "has failed.", "Ask its worker for the reason.")
    for report in connect.reports or ():
        name = report.status.name
        for problem, text in problems_of(report).items():
            severity = Severity.ERROR if problem in FAILURES else Severity.WARNING
            finding = _described(name, severity, f"{text.rstrip('.')}.", _REMEDIES[problem])
            if problem is Problem.DEAD_LETTERS:
                finding = replace(finding, command=about(name, "ottla connect dead-letters NAME"))
            yield finding
        if report.warnings:
            warnings = counted(len(report.warnings), "warning")
            text = f"has {warnings}, so its topics may differ from their source."
            yield _described(name, Severity.WARNING, text, "See the warnings for their remedies.")


def _described(name: str, severity: Severity, text: str, remedy: str) -> Finding:
    return Finding(
        severity=severity,
        check=_CHECK,
        problem=f"Connector {name} {text}",
        remedy=remedy,
        command=about(name, "ottla connect describe NAME"),
        connector=name,
    )
