"""Implements ``ottla mirror status`` and ``ottla mirror promote``."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from ottla.cli.admin_call import with_admin
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.mirror.running import warn
from ottla.cli.mirror.sources import Schemas, open_source
from ottla.cli.output import print_json, print_table, printable, say
from ottla.cli.status_line import Progress
from ottla.client.admin.admin import Admin
from ottla.mirror.promotion import Promotion, promote
from ottla.mirror.status import GroupState, TopicStatus
from ottla.mirror.survey import Survey, survey
from ottla.mirror.target import Copy, Target
from ottla.model.errors import UnknownTopicOrPartitionError
from ottla.model.wording import duration, named


async def _copies_by_source(target: Target, names: Sequence[str]) -> list[list[Copy]]:
    """Return the copies with these names, or all of them."""
    topics = await target.topics(lambda name: not names or name in names)
    if missing := sorted(set(names) - set(topics)):
        raise UnknownTopicOrPartitionError(
            f"this cluster has no topic {named(missing)}; specify a copy's name, not an expression"
        )
    by_source: dict[str, list[Copy]] = defaultdict(list)
    for name, copy in sorted(topics.items()):
        if copy is not None:
            by_source[copy.origin.cluster_id].append(copy)
        elif names:
            say(f"{name} is writable: it has been promoted, or never was a copy")
    return list(by_source.values())


def status(
    connection: Connection,
    names: Sequence[str],
    address: str | None,
    config: Path | None,
    *,
    as_json: bool,
) -> None:
    """Print the state of copies."""

    async def call(admin: Admin) -> list[Survey]:
        target, found = Target(admin), []
        for copies in await _copies_by_source(target, names):
            with closing(open_source(address, config, copies[0].address)) as source:
                found.append(await survey(target, source, copies))
        return found

    surveys = with_admin(connection, call)
    topics = [topic for each in surveys for topic in each.topics]
    errors = [each.source_error for each in surveys if each.source_error]
    groups = _group_states(topics)
    if as_json:
        print_json(
            {
                "topics": [_as_json(each) for each in topics],
                "groups": [{"group": name, "state": state} for name, state in groups.items()],
                "source_error": errors[0] if errors else None,
            }
        )
    elif topics:
        _print_status(topics, groups)
    if not names:
        _print_uncopied(surveys)


def _print_uncopied(sources: Sequence[Survey | Promotion]) -> None:
    if not sources:
        say("this cluster has no copies")
    if names := [name for each in sources for name in each.uncopied]:
        say(f"these topics of the source have no copy: {named(names)}")


def _group_states(topics: Sequence[TopicStatus]) -> dict[str, str]:
    """Return each group's least advanced state in any topic."""
    states: dict[str, list[GroupState]] = defaultdict(list)
    for topic in topics:
        for name, group in topic.groups.items():
            states[name].append(group.state)
    order = list(GroupState)
    return {group: min(states[group], key=order.index).value for group in sorted(states)}


def _print_status(topics: Sequence[TopicStatus], groups: dict[str, str]) -> None:
    rows = [
        (
            each.copy.name,
            each.copy.address,
            len(each.partitions),
            sum(partition.stop is not None for partition in each.partitions),
            "unknown" if each.lag is None else each.lag,
            "none" if each.report_age_ms is None else f"{duration(each.report_age_ms)} ago",
            "blocked" if each.blockers() else "ready",
        )
        for each in topics
    ]
    print_table(
        ("topic", "source", "partitions", "stopped", "lag", "last report", "promotion"), rows
    )
    if groups:
        print()
        print_table(("group", "state"), [(printable(g), state) for g, state in groups.items()])
    if blockers := dict.fromkeys(text for each in topics for text in each.blockers()):
        print("\nblocks a promotion:", *map(printable, blockers), sep="\n  ")
    _print_warnings(topics)


def _print_warnings(topics: Sequence[TopicStatus]) -> None:
    for each in topics:
        for text in each.warnings:
            warn(f"{each.copy.name}: {text}")


def _as_json(topic: TopicStatus) -> dict[str, object]:
    return {
        "topic": topic.copy.name,
        "source": topic.copy.address,
        "lag": topic.lag,
        "report_age_ms": topic.report_age_ms,
        "partitions": [
            {
                "partition": each.partition.partition,
                "copied_end": each.copied_end,
                "source_end": each.source and each.source.end,
                "lag": each.lag,
                "stopped": each.stop_text,
            }
            for each in topic.partitions
        ],
        "groups": [{"group": name, "state": its.state.value} for name, its in topic.groups.items()],
        "blockers": topic.blockers(),
        "warnings": topic.warnings,
    }


def promote_copies(
    connection: Connection,
    names: Sequence[str],
    address: str | None,
    config: Path | None,
    *,
    force: bool,
    as_json: bool,
) -> None:
    """Promote copies, source by source."""

    async def promote_together(target: Target, copies: Sequence[Copy]) -> Promotion:
        async def copy_schemas() -> None:
            for url in sorted({each.origin.options.registry for each in copies} - {""}):
                await Schemas(connection, url, warn).copy()

        with (
            closing(open_source(address, config, copies[0].address)) as source,
            Progress("copied") as progress,
        ):
            return await promote(
                target,
                source,
                copies,
                warn=warn,
                force=force,
                copy_schemas=copy_schemas,
                advance=progress.advance,
            )

    async def call(admin: Admin) -> list[Promotion]:
        target = Target(admin)
        return [
            await promote_together(target, its) for its in await _copies_by_source(target, names)
        ]

    outcomes = with_admin(connection, call)
    if not names:
        _print_uncopied(outcomes)
    _report_promotions(outcomes, force=force, as_json=as_json)


def _report_promotions(outcomes: Sequence[Promotion], *, force: bool, as_json: bool) -> None:
    promoted = [topic for each in outcomes for topic in each.promoted]
    blockers = list(dict.fromkeys(text for each in outcomes for text in each.blockers))
    losses = [text for each in outcomes for text in each.losses]
    if as_json:
        topics = [each.copy.name for each in promoted]
        print_json({"promoted": topics, "blockers": blockers, "lost": losses})
    else:
        for each in promoted:
            print(f"promoted {each.copy.name}")
        for text in losses:
            print(f"lost: {printable(text)}")
    _print_warnings(promoted)
    if force:
        for text in blockers:
            warn(f"promoted despite this: {text}")
    elif blockers:
        remedy = "repeat the command afterwards, or add --force and accept the loss"
        raise CommandError(
            "\n".join(["the promotion is blocked:", *map(printable, blockers), remedy])
        )
    elif losses:
        raise CommandError("the topics were promoted, but the source was still being written")
