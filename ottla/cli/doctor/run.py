"""``ottla doctor``: runs the checks of :mod:`ottla.tools.health` and prints the findings."""

from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Final

from ottla.cli.client_loop import run_client
from ottla.cli.connection import Connection
from ottla.cli.doctor.broker_logs import BrokerLog, fetch_logs
from ottla.cli.doctor.bundle import write_bundle
from ottla.cli.doctor.planned_servers import has_plan, planned_servers
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, printable, say
from ottla.client.admin.admin import Admin
from ottla.common import compiled
from ottla.model.replacing import replace
from ottla.model.wording import counted, named
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import ANSWER_TIMEOUT_S, Collector
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

_PRIVATE: Final = (
    "\nif the servers have private addresses that this machine cannot reach, repeat this command "
    "on one of them, with sudo and without a profile"
)


class CouldNotLookError(CommandError):
    """No broker responded, or the bundle cannot be written."""

    exit_code = 2


def examine_cluster(
    connection: Connection, *, as_json: bool, bundle: Path | None, worker: str = ""
) -> int:
    """Print what is wrong; return the exit status."""

    async def collect() -> tuple[Facts, dict[int, BrokerLog]]:
        options = connection.options()
        options["request_timeout_ms"] = int(ANSWER_TIMEOUT_S * 1000)
        async with Admin(connection.servers, **options) as admin:
            facts = await Collector(admin, connection.servers, connect_worker=worker).collect()
            return facts, {} if bundle is None else await fetch_logs(admin, facts.cluster)

    try:
        facts, logs = run_client(collect())
    except CommandError as error:
        advice = _PRIVATE if has_plan(connection) and "no broker responded" in error.message else ""
        raise CouldNotLookError(error.message + advice) from error
    facts = replace(facts, planned_servers=planned_servers(connection, facts.cluster))
    findings = examine(facts, with_consequences=True)
    if as_json:
        print_json(
            {
                "cluster_id": facts.cluster.cluster_id,
                "findings": [
                    {**asdict(each), "severity": each.severity.name.lower()} for each in findings
                ],
                "unseen": facts.unseen,
            }
        )
    else:
        print("\n".join(report(facts, examine(facts))))
        say(f"Ottla on this machine is {compiled.description()}.")
    if bundle is not None:
        try:
            write_bundle(bundle, facts, logs)
        except OSError as error:
            raise CouldNotLookError(
                f"cannot write {bundle}: {error.strerror}; specify another file with --bundle"
            ) from error
        for reason in sorted({log.missing_because for log in logs.values()} - {""}):
            brokers = [each for each, log in logs.items() if log.missing_because == reason]
            say(
                f"the bundle lacks the log of broker {named(brokers)}: {reason}; attach the "
                "broker's standard error output instead"
            )
        say(f"wrote {bundle}; it names topics, groups and hosts, so read it before you send it")
    return int(any(each.severity is not Severity.NOTE for each in findings))


def report(facts: Facts, findings: Sequence[Finding]) -> list[str]:
    """Return the lines for people."""
    lines: list[str] = []
    for finding in findings:
        lines.append(f"{finding.severity.name.lower()}: {finding.problem}")
        lines.append(f"    {finding.remedy}")
        if finding.command:
            lines.append(f"    $ {finding.command}")
    lines += [f"not seen: {each}" for each in facts.unseen]
    if all(each.severity is Severity.NOTE for each in findings):
        looked_at = ", ".join(
            (
                counted(len(facts.answers), "broker"),
                counted(sum(len(topic.partitions) for topic in facts.topics), "partition"),
                counted(sum(bool(group.members) for group in facts.groups), "active group"),
                counted(len(facts.transactions), "open transaction"),
            )
        )
        lines.append(
            f"{'Nothing else' if findings or facts.unseen else 'Nothing'} is wrong with "
            f"{looked_at}, their machines, addresses and settings."
        )
    return list(map(printable, lines))
