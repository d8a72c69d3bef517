"""Implements ``ottla mirror status`` and ``ottla mirror promote``."""

from collections import defaultdict
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.mirror.running import warn
from ottla.cli.mirror.sources import Schemas, open_source
from ottla.cli.output import print_json, print_table, printable, say
from ottla.cli.status_line import Progress
from ottla.client.admin.admin import Admin
from ottla.model.errors import UnknownTopicOrPartitionError
from ottla.model.wording import duration, named
from ottla.tools.mirror.group_status import GroupState
from ottla.tools.mirror.promotion import Promotion, promote
from ottla.tools.mirror.status import TopicStatus
from ottla.tools.mirror.survey import Survey, survey
from ottla.tools.mirror.target import Copy, Target


class _Scope(NamedTuple):
    """What a command covers of one source."""

    address: str
    """The source's address as the copies store it; empty if there are no copies."""
    copies: Sequence[Copy]
    others: Sequence[str] | None
    """The topics to judge that are not copies; ``None`` stands for all topics of the source."""


async def _scopes(target: Target, names: Sequence[str], address: str | None) -> list[_Scope]:
    """Return the topics with these names, or all of them, by source."""
    topics = await target.topics(lambda name: not names or name in names)
    if missing := sorted(set(names) - set(topics)):
        raise UnknownTopicOrPartitionError(
            f"this cluster has no topic {named(missing)}; specify a copy's name, not an expression"
        )
    others = sorted(name for name in topics if topics[name] is None) if names else None
    for name in others or ():
        say(f"{name} is writable: it has been promoted, or never was a copy")
    # Only the source can tell which, and any copy knows where that is.
    known = await target.topics(bool) if others and not address else topics
    by_source: dict[str, list[Copy]] = defaultdict(list)
    for _, copy in sorted(known.items()):
        if copy is not None:
            by_source[copy.origin.cluster_id].append(copy)
    scopes = [
        _Scope(its[0].address, [each for each in its if each.name in topics], others)
        for its in by_source.values()
    ]
    if not scopes and not names:
        say("this cluster has no copies")
    return scopes or ([_Scope("", (), others)] if address else [])


def status(
    connection: Connection,
    names: Sequence[str],
    address: str | None,
    config: Path | None,
    *,
    as_json: bool,
) -> None:
    """Print the state of copies, and fail unless they could be promoted."""

    async def call(admin: Admin) -> list[Survey]:
        target, found = Target(admin), []
        for scope in await _scopes(target, names, address):
            with closing(open_source(address, config, scope.address)) as source:
                found.append(await survey(target, source, scope.copies, others=scope.others))
        return found

    surveys = with_admin(connection, call)
    topics = [topic for each in surveys for topic in each.topics]
    errors = [each.source_error for each in surveys if each.source_error]
    blockers = [text for each in surveys for text in each.blockers()]
    uncopied = [name for each in surveys for name in each.uncopied]
    groups = _group_states(topics)
    is_ready = not blockers and bool(topics or names)
    if as_json:
        print_json(
            {
                "topics": [_as_json(each) for each in topics],
                "groups": [{"group": name, "state": state} for name, state in groups.items()],
                "source_error": errors[0] if errors else None,
                "ready": is_ready,
                "blockers": blockers,
                "topics_without_copy": uncopied,
                "not_copied": _notes(surveys),
            }
        )
    elif topics or blockers:
        _print_status(topics, uncopied, groups, blockers)
    for text in _notes(surveys):
        say(printable(text))
    if not is_ready:
        raise CommandError(
            "a promotion is blocked; follow the advice for each blocker, and check again"
            if blockers
            else "there is nothing to promote; start `ottla mirror run` to create copies"
        )


def _notes(sources: Sequence[Survey | Promotion]) -> list[str]:
    return [text for each in sources for text in each.notes]


def _group_states(topics: Sequence[TopicStatus]) -> dict[str, str]:
    """Return each group's least advanced state in any topic."""
    states: dict[str, list[GroupState]] = defaultdict(list)
    for topic in topics:
        for name, group in topic.groups.items():
            states[name].append(group.state)
    order = list(GroupState)
    return {group: min(states[group], key=order.index).value for group in sorted(states)}


def _print_status(
    topics: Sequence[TopicStatus],
    uncopied: Sequence[str],
    groups: dict[str, str],
    blockers: Sequence[str],
) -> None:
    rows: list[tuple[str | int, ...]] = [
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
    rows += [(name, "not copied", 0, 0, "unknown", "none", "blocked") for name in uncopied]
    print_table(
        ("topic", "source", "partitions", "stopped", "lag", "last report", "promotion"), rows
    )
    if groups:
        print()
        print_table(("group", "state"), [(printable(g), state) for g, state in groups.items()])
    if blockers:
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
    yes: bool,
    as_json: bool,
) -> None:
    """Promote copies, source by source. Without ``force``, that loses nothing."""

    async def promote_together(target: Target, scope: _Scope) -> Promotion:
        copies = scope.copies

        async def copy_schemas() -> None:
            for url in sorted({each.origin.options.registry for each in copies} - {""}):
                await Schemas(connection, url, warn).copy()

        with (
            closing(open_source(address, config, scope.address)) as source,
            Progress("copied") as progress,
        ):
            return await promote(
                target,
                source,
                copies,
                others=scope.others,
                warn=warn,
                force=force,
                copy_schemas=copy_schemas,
                advance=progress.advance,
            )

    async def call(admin: Admin) -> list[Promotion]:
        target = Target(admin)
        return [
            await promote_together(target, its) for its in await _scopes(target, names, address)
        ]

    if force:
        stake = (
            f"a forced promotion of {named(names) if names else 'all copies'} cannot be undone, "
            "and loses the records, offsets and schemas that cannot be copied now"
        )
        confirm_stakes([stake], "Promote nevertheless?", yes=yes)
    outcomes = with_admin(connection, call)
    _report_promotions(outcomes, force=force, as_json=as_json)


def _report_promotions(outcomes: Sequence[Promotion], *, force: bool, as_json: bool) -> None:
    promoted = [topic for each in outcomes for topic in each.promoted]
    blockers = list(dict.fromkeys(text for each in outcomes for text in each.blockers))
    losses = [text for each in outcomes for text in each.losses]
    if as_json:
        topics = [each.copy.name for each in promoted]
        print_json(
            {
                "promoted": topics,
                "blockers": blockers,
                "lost": losses,
                "not_copied": _notes(outcomes),
            }
        )
    else:
        for each in promoted:
            print(f"promoted {each.copy.name}")
        for text in losses:
            print(f"lost: {printable(text)}")
    for text in _notes(outcomes):
        say(printable(text))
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
