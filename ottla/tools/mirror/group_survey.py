"""Reads the groups of some copies from both clusters. A group's failure affects only its topics."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress

from ottla.client.admin.session import session_of
from ottla.client.group_offsets import offsets_and_moves
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import GroupIdNotFoundError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.tools.mirror.errors import PartialOffsetsError
from ottla.tools.mirror.group_status import GroupStatus
from ottla.tools.mirror.groups import GROUPS_AT_ONCE, Offsets, clamped
from ottla.tools.mirror.source import Source
from ottla.tools.mirror.target import Copy, Target


async def survey_groups(
    target: Target, source: Source, copies: Sequence[Copy], ends: Mapping[TopicPartition, int]
) -> tuple[dict[str, dict[str, GroupStatus]], list[str]]:
    """Return the groups by topic, and notes. ``ends`` are those of the source's logs."""
    groups, by_name = await source.groups(), {each.name: each for each in copies}
    found: dict[str, dict[str, GroupStatus]] = defaultdict(dict)
    notes: list[str] = []

    async def compare(group: str) -> None:
        committed, unreadable, problem = await _at_source(source, group, has_members=groups[group])
        there = _by_topic(committed)
        subscribed = await source.topics_read_by(group) if groups[group] else set()
        names = {*there, *(unreadable or ()), *(subscribed or ())}
        if unreadable is not None and names.isdisjoint(by_name):
            return
        try:
            here, read_here, problem_here = *await _here(target, group), ""
        except OttlaError as error:
            here, read_here, problem_here = {}, set(), str(error)
        if unreadable is None:
            # What was copied earlier shows its topics. Without any sign, it may read every topic.
            names = unreadable = names | here.keys() or set(by_name)
            if not names >= by_name.keys():
                notes.append(f"the offsets of group {group} cannot be read: {problem}")
        for name in names & by_name.keys():
            offsets, its = there.get(name, {}), here.get(name, {})
            found[name][group] = GroupStatus(
                offsets={**offsets, **clamped(offsets, ends)},
                here={each: offset for each, (offset, _) in its.items()},
                moved_at={each: at for each, (_, at) in its.items() if at is not None},
                is_active_at_source=subscribed is None or name in subscribed,
                is_active_here=name in read_here,
                is_selected=by_name[name].origin.options.has_group(group),
                problem=problem if name in unreadable else problem_here,
            )

    await for_each(sorted(groups) if copies else [], compare, at_once=GROUPS_AT_ONCE)
    return {name: dict(sorted(its.items())) for name, its in found.items()}, sorted(notes)


async def _at_source(
    source: Source, group: str, *, has_members: bool
) -> tuple[Offsets, set[str] | None, str]:
    """Return a group's offsets, the topics that failed (``None`` if all did), and the failure."""
    try:
        return await source.offsets(group, is_stable=not has_members), set(), ""
    except PartialOffsetsError as error:
        return error.offsets, error.topics, str(error)
    except OttlaError as error:
        return {}, None, str(error)


async def _here(
    target: Target, group: str
) -> tuple[dict[str, dict[TopicPartition, tuple[int, int | None]]], set[str]]:
    """Return a group's offsets by topic, and the topics that its members read."""
    coordinator, offsets = session_of(target.admin).group_coordinator(group), {}
    with suppress(GroupIdNotFoundError):
        offsets = await offsets_and_moves(coordinator)
    return _by_topic(offsets), await target.topics_read_by(group)


def _by_topic[T](values: Mapping[TopicPartition, T]) -> dict[str, dict[TopicPartition, T]]:
    found: dict[str, dict[TopicPartition, T]] = {}
    for partition, value in values.items():
        found.setdefault(partition.topic, {})[partition] = value
    return found
