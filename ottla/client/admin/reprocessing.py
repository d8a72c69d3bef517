"""Makes a stream application process its input again, for ``ottla group reprocess``.

Compaction leaves only the latest state in a changelog. So an application with state always starts
from the beginning, without state, and withholds the results that precede the chosen time.

There are three steps. After the first, instances refuse to run until the last is done, and a
repeated command performs all three again:

1. The offsets of the input go back, with a mark. Brokers reject that if the group has members.
2. The changelogs are deleted; the application creates them again. Repartition topics are only
   emptied, because sinks identify records by their offsets there.
3. The checkpoint topic gets a record with the mark's id. Each instance that reads it discards its
   local state, whenever and wherever it starts.
"""

import shlex
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple
from uuid import UUID, uuid4

import msgspec

from ottla.client.admin.admin import Admin
from ottla.client.admin.emptying import cleanup_policy, plan_emptying
from ottla.client.admin.groups import commit_reset, internal_topics
from ottla.client.admin.lags import topics_of
from ottla.client.admin.logs import CHANGE_RETRY_S, Logs, total_of
from ottla.client.admin.protection import check_deletable
from ottla.client.admin.resets import idle_group
from ottla.client.admin.session import session_of
from ottla.client.backoff import Retries
from ottla.client.consumer.consumer import Consumer
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.client.producer.producer import Producer
from ottla.client.settings import connection_options
from ottla.model.errors import (
    GroupIdNotFoundError,
    InvalidRequestError,
    PolicyViolationError,
    RequestTimedOutError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.stream_checkpoints import (
    REPROCESSING_KEY,
    Checkpoints,
    Position,
    Reprocessing,
    checkpoint_topic,
)
from ottla.model.wording import as_time, named, plural

TRANSACTION_WAIT_MS: Final = 60_000
"""The transaction of a killed instance times out after 20 s by default."""

_POLL_MS: Final = 200
_COUNT_ACCURACY_MS: Final = 1_000

Offsets = Mapping[TopicPartition, int]


class ReprocessingPlan(NamedTuple):
    """What a reprocessing changes."""

    group: str
    offsets: Offsets
    stakes: Sequence[str]
    basis: object
    """What the plan was made for. If another plan has a different basis, this one is outdated."""
    deleted: Mapping[str, UUID] = {}
    emptied: Mapping[TopicPartition, int] = {}
    record: Reprocessing | None = None
    """``None`` for an application without state."""


async def plan_reprocessing(
    admin: Admin, group: str, from_ms: int | None, *, allow_missing_input: bool = False
) -> ReprocessingPlan:
    """Plan to write the results from a time on again, or all of them.

    Raises :exc:`NonEmptyGroupError`, and :exc:`PolicyViolationError` if the results would be wrong.
    """
    described = await idle_group(admin, group, "reprocessing")
    internal = await internal_topics(admin, group)
    if not internal.can_be_reprocessed:
        raise PolicyViolationError(
            f"group {group} has the internal topics "
            f"{named(internal.changelogs + internal.repartitions)}, but no checkpoints of "
            f"ottla.streams, so its instances would keep their local state. {internal.remedy()}"
        )
    if described and described.has_hidden_topics:
        raise TopicAuthorizationError(f"group {group} reads topics that you may not describe")
    committed = {each: at.offset for each, at in (await admin.group_offsets(group)).items() if at}
    checkpoints = await _read_checkpoints(admin, group) if internal.has_checkpoints else None
    if checkpoints:
        inputs = sorted(checkpoints.topics["input"])
    else:
        read = topics_of(described, committed) if described else set()
        inputs = sorted(read.difference(internal.repartitions))
    if not inputs:
        raise GroupIdNotFoundError(f"group {group} does not exist, or has not read any topic")

    logs = await Logs.of(admin, inputs, retry_s=CHANGE_RETRY_S)
    bounds = await logs.bounds(each for topic in inputs for each in logs.partitions(topic))
    first = {each: offsets.start for each, offsets in bounds.items()}
    chosen = first if from_ms is None else await logs.offsets_at(bounds, from_ms)
    logs.check()
    read_until = dict(committed) | (_read_positions(checkpoints) if checkpoints else {})
    # Going forward to the time would skip records that have no results yet.
    offsets = first if checkpoints else _at_most(chosen, committed, bounds)
    again = total_of(
        (await logs.count({p: range(at, bounds[p].stop) for p, at in offsets.items()})).values()
    )
    stakes = [f"group {group} will process {again.text()} of {named(inputs)}"]
    if missing := _missing_input(inputs, bounds, offsets, read_until):
        if not allow_missing_input:
            raise PolicyViolationError(_missing_input_text(group, missing))
        stakes.append(f"the results will lack deleted input: {named(missing)}")
    stakes += [
        f"topic {topic} is compacted, so the results may lack its overwritten records"
        for topic in inputs
        if topic in logs.topic_ids and "compact" in await cleanup_policy(admin, topic)
    ]
    plan = ReprocessingPlan(group, offsets, stakes, basis=(committed, logs.topic_ids, missing))
    if checkpoints is None:
        return plan._replace(stakes=[*stakes, _repeated_results(from_ms, ())])
    needed = {} if missing else {_read(p).key: at for p, at in read_until.items() if p in bounds}
    # In a truncated or recreated topic, other records may have the offsets that were read.
    same = {p: at for p, at in chosen.items() if read_until.get(p, 0) <= bounds[p].stop}
    withheld = {} if from_ms is None else await _withheld(logs, bounds, checkpoints, same, from_ms)
    record = Reprocessing(uuid4().hex, withheld, needed)
    return await _with_state(admin, plan._replace(record=record), checkpoints, from_ms)


async def _with_state(
    admin: Admin, plan: ReprocessingPlan, checkpoints: Checkpoints, from_ms: int | None
) -> ReprocessingPlan:
    """Add the deletion of the state to a plan."""
    topics = checkpoints.topics
    if loops := sorted(topics["input"] & topics["output"]):
        raise PolicyViolationError(
            f"group {plan.group} reads its own results from {named(loops)}, so it would count both "
            "the old and the new ones; run it with a new consumer_group, and new names for these "
            "topics"
        )
    deleted = (await Logs.of(admin, topics["changelog"])).topic_ids
    for topic in deleted:
        await check_deletable(admin, topic)
    emptied: dict[TopicPartition, int] = {}
    for topic in (await Logs.of(admin, topics["repartition"])).topic_ids:
        emptied |= (await plan_emptying(admin, topic)).ends
    stakes = [
        *plan.stakes,
        "its state will be deleted and rebuilt from the beginning of the input, in every instance"
        + (f" and in {plural(len(deleted), 'topic')} {named(list(deleted))}" if deleted else ""),
        _repeated_results(from_ms, sorted(topics["output"] - {f"watermarks__{plan.group}"})),
    ]
    if from_ms is not None and topics["repartition"]:
        stakes.append(
            "after group_by or a join, earlier results are repeated too, except for final windows"
        )
    return plan._replace(stakes=stakes, deleted=deleted, emptied=emptied)


def _repeated_results(from_ms: int | None, outputs: Sequence[str]) -> str:
    which = "all results" if from_ms is None else f"the results from {as_time(from_ms)} on"
    where = f"{named(outputs)} and to any sinks" if outputs else "its topics and sinks"
    return f"{which} will be written again to {where}; the old ones are not removed"


def _missing_input(
    inputs: Collection[str],
    bounds: Mapping[TopicPartition, range],
    offsets: Offsets,
    read_until: Offsets,
) -> list[str]:
    """Describe the input that would be read again if it still existed."""
    missing = [f"topic {name} is deleted" for name in inputs if (name, 0) not in bounds]
    for each, present in bounds.items():
        if 0 < present.start == offsets[each]:
            missing.append(f"{each} begins at offset {present.start:,}")
        elif present.stop < read_until.get(each, 0):
            missing.append(f"{each} ends at offset {present.stop:,}, not {read_until[each]:,}")
    return missing


def _missing_input_text(group: str, missing: Sequence[str]) -> str:
    return (
        f"group {group} cannot be reprocessed exactly, because retention or a deletion has removed "
        f"input that its results depend on: {named(missing)}. To accept results and state from the "
        "remaining records alone, add --allow-missing-input"
    )


def _at_most(chosen: Offsets, limits: Offsets, bounds: Mapping[TopicPartition, range]) -> Offsets:
    return {p: max(bounds[p].start, min(at, limits.get(p, 0))) for p, at in chosen.items()}


async def _withheld(
    logs: Logs,
    bounds: Mapping[TopicPartition, range],
    checkpoints: Checkpoints,
    chosen: Offsets,
    from_ms: int,
) -> dict[str, int]:
    """Return up to where results precede the time, and have been written."""
    written = dict(checkpoints.reprocessing.withheld)
    for position, value in checkpoints.positions.items():
        written[position.key] = max(value, written.get(position.key, 0))
    limits = {_read(each).key: offset for each, offset in chosen.items()}
    # Unread records with old timestamps belong to windows that have no result yet.
    unread = await logs.count(
        {p: range(max(at.start, written.get(_read(p).key, 0)), at.stop) for p, at in bounds.items()}
    )
    logs.check()
    times_ms = [each.first_timestamp_ms or 0 for each in unread.values() if each.records]
    until_ms = min([from_ms, *(each - _COUNT_ACCURACY_MS for each in times_ms)])
    limits |= {key: until_ms for key in written if key.startswith("closed:")}
    return {key: min(limit, written[key]) for key, limit in limits.items() if key in written}


def _read(partition: TopicPartition) -> Position:
    return Position("read", *partition)


def _read_positions(checkpoints: Checkpoints) -> dict[TopicPartition, int]:
    return {
        TopicPartition(each.name, each.partition): offset
        for each, offset in checkpoints.positions.items()
        if each.kind == "read"
    }


async def reprocess(admin: Admin, plan: ReprocessingPlan) -> None:
    """Perform a plan; the application does the work when it starts."""
    mark = plan.record.mark if plan.record else ""
    offsets = {each: OffsetAndMetadata(at, metadata=mark) for each, at in plan.offsets.items()}
    offsets |= {each: OffsetAndMetadata(end) for each, end in plan.emptied.items()}
    await commit_reset(admin, plan.group, offsets)
    if plan.record is None:
        return
    if plan.emptied:
        await admin.delete_records(plan.emptied)
    for topic, topic_id in plan.deleted.items():
        with suppress(UnknownTopicOrPartitionError):
            await admin.delete_topics([topic], topic_ids={topic: topic_id})
    options = connection_options(session_of(admin).settings)
    async with Producer(_addresses(admin), allow_auto_create_topics=False, **options) as producer:
        value = msgspec.json.encode(plan.record)
        await (await producer.send(checkpoint_topic(plan.group), value, key=REPROCESSING_KEY))


async def restore_offsets(admin: Admin, group: str) -> Offsets:
    """Move the offsets that are behind the state forward to it; return the new ones."""
    await idle_group(admin, group, "restoring offsets")
    if not (await internal_topics(admin, group)).has_checkpoints:
        raise InvalidRequestError(f"group {group} is no application of ottla.streams with state")
    checkpoints = await _read_checkpoints(admin, group)
    committed = {each: at for each, at in (await admin.group_offsets(group)).items() if at}
    behind = {
        each: offset
        for each, offset in _read_positions(checkpoints).items()
        if each not in committed or committed[each].offset < offset
    }
    logs = await Logs.of(admin, (each.topic for each in behind), retry_s=CHANGE_RETRY_S)
    bounds = await logs.bounds(each for each in behind if each in logs)
    logs.check()
    if any(checkpoints.is_unfinished(each.metadata) for each in committed.values()):
        problem = "a reprocessing was interrupted, and may have deleted state"
    elif short := [each for each, present in bounds.items() if present.stop < behind[each]]:
        problem = f"its state includes records that are no longer in {named(short)}"
    else:
        offsets = {each: behind[each] for each in bounds}
        await admin.alter_group_offsets(group, offsets)
        return offsets
    raise PolicyViolationError(
        f"the offsets of group {group} cannot be restored: {problem}. To rebuild the state, run: "
        f"ottla group reprocess {shlex.quote(group)} --from-beginning"
    )


async def _read_checkpoints(admin: Admin, group: str) -> Checkpoints:
    """Read the checkpoint topic, after the transactions that killed instances have left open."""
    session, partition = session_of(admin), TopicPartition(checkpoint_topic(group), 0)
    logs = await Logs.of(admin, [partition.topic], retry_s=CHANGE_RETRY_S)
    bounds = await logs.bounds([partition])
    logs.check()
    retries = Retries.polling(session.connections, TRANSACTION_WAIT_MS, interval_ms=_POLL_MS)
    checkpoints = Checkpoints()
    options = connection_options(session.settings)
    async with Consumer(bootstrap_servers=_addresses(admin), **options) as consumer:
        consumer.assign([partition])
        consumer.seek(partition, bounds[partition].start)
        while await consumer.position(partition) < bounds[partition].stop:
            records = (await consumer.getmany(timeout_ms=_POLL_MS)).get(partition, [])
            for record in records:
                checkpoints.replay(record.key, record.value)
            if not records and not await retries.wait():
                raise RequestTimedOutError(
                    f"an instance of group {group} has a transaction open in {partition.topic}; "
                    "stop all instances, and retry when it has timed out"
                )
    return checkpoints


def _addresses(admin: Admin) -> list[str]:
    return [str(address) for address in session_of(admin).metadata.addresses()]
