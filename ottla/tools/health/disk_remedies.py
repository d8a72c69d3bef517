"""Chooses the remedy for a disk that is short of space.

A remedy is offered only if it frees enough on that disk to end the finding. Those that delete
nothing, or only finished jobs, come first. The last one limits a topic whose records expire anyway,
and states what it deletes. If there is none, the disk must grow.

Sizes of parts of a log are estimates: they assume that its records have the same size.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from ottla.client.admin.values import PartitionDescription
from ottla.common.config.brokers.archive_settings import ARCHIVE_LOCATION
from ottla.model.administration import HostedPartition
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB, MIB
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.replacing import replace
from ottla.model.wording import as_size, counted, named, plural
from ottla.tools.health.archive_checks import archives_of
from ottla.tools.health.commands import about
from ottla.tools.health.disks import Disk, disks_of, size_of
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import first_topics
from ottla.tools.health.kept_topics import why_kept

RETAINED_BYTES_MIN: Final = 1_000_000
"""No limit below this is advised."""
RECEIVER_FREE_SHARE_MIN: Final = 0.2
"""What a move must leave free on the disk that receives it."""


class Shortage(NamedTuple):
    """A disk, and how many bytes to free on it besides the files that are already deleted."""

    facts: Facts
    disk: Disk
    needed_bytes: int
    wanted_bytes: int
    """More than is needed."""

    def large_topics(self) -> Iterator[tuple[str, list[HostedPartition]]]:
        """Yield the topics that take the needed space, largest first, with their replicas here."""
        for name, size_bytes in self.disk.topics.most_common():
            if size_bytes >= self.needed_bytes:
                yield name, [it for it in self.disk.replicas if it.topic_partition.topic == name]


class Remedy(NamedTuple):
    """The parts of a finding that say what to do."""

    text: str
    command: str = ""
    topics: tuple[str, ...] = ()


def remedy_for(shortage: Shortage) -> Remedy:
    """Return the most harmless remedy that frees enough."""
    for remedies in (_files, _jobs, _local_retentions, _moves, _retentions):
        if remedy := next(remedies(shortage), None):
            return remedy
    facts, disk = shortage.facts, shortage.disk
    text = f"Enlarge the disk; about {as_size(shortage.wanted_bytes)} more would be enough for now."
    for name, _ in disk.topics.most_common(1):
        if reason := why_kept(facts, name):
            text += f" Do not shorten the retention of topic {name}: {reason}."
        else:
            text += " No single topic's retention would free enough."
    return Remedy(text, topics=first_topics(name for name, _ in disk.topics.most_common(1)))


def _files(shortage: Shortage) -> Iterator[Remedy]:
    """Yield the remedies for files that are not part of any topic."""
    facts, disk, needed_bytes, _ = shortage
    own, settings = disk.contents, facts.broker_settings.get(disk.broker.broker_id, {})
    if needed_bytes <= 0:
        yield Remedy("Wait: the broker removes the deleted files within file.delete.delay.ms.")
    if disk.other_bytes >= max(needed_bytes, disk.topics.total()):
        text = f"Remove {as_size(needed_bytes)} of the {disk.other_files}, or enlarge the disk."
        if archives_of(facts) and "://" not in settings.get(ARCHIVE_LOCATION, ""):
            text += " If the archive is on this disk, it is among them: do not remove its files."
        if len(facts.answers) < len(facts.cluster.brokers):
            text += " Keep the data directory of any stopped broker."
        yield Remedy(text)
    if own.kept_bytes >= needed_bytes:
        yield Remedy(
            "Move the directories *-stray and *-truncated from the data directory to another disk; "
            "they may hold the only copy of their records. The broker removes a directory "
            "*-damaged once its replacement is in sync."
        )
    if own.archive_cache_bytes >= needed_bytes:
        yield Remedy("Restart the broker with a lower archive.cache.bytes; that deletes no record.")


def _jobs(shortage: Shortage) -> Iterator[Remedy]:
    """Yield the remedies for queues, whose retention deletes only finished jobs."""
    facts = shortage.facts
    starts = {
        each.topic_partition: each.start_offset or 0  # in doubt, its jobs are unfinished
        for queue in facts.queues
        for each in queue.partitions
        if each.topic_partition.topic == queue.name and queue.configs.get(KEEP_UNFINISHED) == "true"
    }

    def finished_bytes(replica: HostedPartition) -> int:
        start_offset = starts.get(replica.topic_partition, 0)
        return _bytes_before(start_offset, replica, replica.log_start_offset)

    for name, replicas in shortage.large_topics():
        others = replace(facts, queues=tuple(it for it in facts.queues if it.name != name))
        if not why_kept(others, name) and (limit := _limit(shortage, replicas, finished_bytes)):
            command = f"ottla topic alter NAME --config retention.bytes={limit.kept_bytes}"
            yield Remedy(
                f"Delete the finished jobs of queue {name} beyond the newest "
                f"{as_size(limit.kept_bytes)} of each partition from now on. That frees about "
                f"{as_size(limit.freed_bytes)} here; unfinished jobs stay.{_unread(facts, name)}",
                about(name, command),
                (name,),
            )
    backlogs = Counter[str]()
    for replica in shortage.disk.replicas:
        if replica.topic_partition in starts:
            backlogs[replica.topic_partition.topic] += replica.size_bytes - finished_bytes(replica)
    if backlogs.total() >= shortage.needed_bytes:
        names = [name for name, size in backlogs.most_common() if size]
        yield Remedy(
            f"Start or add workers for queue {named(names)}: unfinished jobs take about "
            f"{as_size(backlogs.total())}, and only finished ones can be deleted.",
            topics=first_topics(names),
        )


def _unread(facts: Facts, topic: str) -> str:
    """Return a sentence, after a space, on the groups that a deletion may harm; empty if none."""
    if not (unread := facts.unread.get(topic)):
        return ""
    groups = named([f"{group} ({counted(lag, 'record')})" for group, lag in unread.items()])
    subject = f"{plural(len(unread), 'Group')} {groups} {plural(len(unread), 'has', 'have')}"
    return f" {subject} not read all of it, and may lose unread records."


def _bytes_before(offset: int, replica: HostedPartition, start_offset: int) -> int:
    """Estimate the bytes before ``offset`` in a replica whose files begin at ``start_offset``."""
    share = (offset - start_offset) / max(1, replica.log_end_offset - start_offset)
    return int(replica.size_bytes * min(1, max(0, share)))


def _local_retentions(shortage: Shortage) -> Iterator[Remedy]:
    """Yield a local retention for each topic of which enough is in a sound archive."""
    archives = archives_of(shortage.facts)

    def archived_bytes(replica: HostedPartition) -> int:
        status = archives.get(replica.topic_partition)
        if status is None or status.read_error:  # a repair needs the local segments
            return 0
        return _bytes_before(status.end_offset, replica, status.local_start_offset)

    for name, replicas in shortage.large_topics():
        settings = shortage.facts.topic_settings.get(name, {})
        if settings.get("remote.storage.enable") != "true":
            continue
        if settings.get("remote.log.copy.disable") == "true":
            continue
        if limit := _limit(shortage, replicas, archived_bytes):
            command = f"ottla topic alter NAME --config local.retention.bytes={limit.kept_bytes}"
            yield Remedy(
                f"Keep only the newest {as_size(limit.kept_bytes)} of each partition of topic "
                f"{name} on the brokers. That frees about {as_size(limit.freed_bytes)} here, and "
                "deletes no record: older ones are read from the archive.",
                about(name, command),
                (name,),
            )


class _Limit(NamedTuple):
    kept_bytes: int
    """Of each partition."""
    freed_bytes: int


def _limit(
    shortage: Shortage,
    replicas: Sequence[HostedPartition],
    deletable_bytes: Callable[[HostedPartition], int],
) -> _Limit | None:
    """Return the highest limit that frees what is wanted, or else what is needed."""

    def slack_bytes(replica: HostedPartition) -> int:
        """What may stay beyond the limit."""
        return min(max(replica.size_bytes // 16, 64 * KIB), 32 * MIB)

    sizes = [(it.size_bytes - slack_bytes(it), deletable_bytes(it)) for it in replicas]
    limits = [
        _Limit(kept, sum(min(max(0, size - kept), most) for size, most in sizes))
        for kept in _round_sizes(below=max(size for size, _ in sizes))
    ]
    goals = (shortage.wanted_bytes, shortage.needed_bytes)
    return next((it for goal in goals for it in limits if it.freed_bytes >= goal), None)


def _round_sizes(*, below: int) -> Iterator[int]:
    """Yield falling numbers with two significant digits."""
    while below > RETAINED_BYTES_MIN:
        unit = 10 ** (len(str(below - 1)) - 2)
        below = (below - 1) // unit * unit
        yield below


def _moves(shortage: Shortage) -> Iterator[Remedy]:
    """Yield moves of one topic's partitions to a broker on another disk that has the space."""
    facts, disk = shortage.facts, shortage.disk
    spare = {
        broker_id: other.free_bytes - RECEIVER_FREE_SHARE_MIN * other.capacity_bytes
        for other in disks_of(facts)
        for broker_id in other.directories
        if broker_id not in disk.directories and not other.is_full
    }
    for (source, name, before), replicas in _movable(facts, disk).items():
        numbers, size_bytes = [], 0
        while replicas and size_bytes < shortage.needed_bytes:
            replica = replicas.pop()
            numbers.append(replica.topic_partition.partition)
            size_bytes += size_of(replica)
        for target in sorted(spare, key=lambda it: -spare[it]):
            after = [target if each == source else each for each in before]
            fits = shortage.needed_bytes <= size_bytes <= spare[target]
            if fits and _may_receive(facts, target, before, after):
                which, to = " --partition ".join(map(str, numbers)), ",".join(map(str, after))
                yield Remedy(
                    f"Move {counted(len(numbers), 'replica')} of topic {name} to broker {target}. "
                    f"That frees {as_size(size_bytes)} here, and deletes no record.",
                    about(name, f"ottla topic reassign NAME --partition {which} --replicas {to}"),
                    (name,),
                )


def _movable(
    facts: Facts, disk: Disk
) -> dict[tuple[int, str, tuple[int, ...]], list[HostedPartition]]:
    """Group the replicas that one command can move: by broker, topic and assignment.

    The largest of each group is last.
    """
    assignments = {
        TopicPartition(topic.name, each.partition): each.replicas
        for topic in facts.topics
        for each in filter(_is_settled, topic.partitions)
    }
    groups = defaultdict(list)
    for source, directory in disk.directories.items():
        for replica in sorted(directory.partitions, key=size_of):
            if source in (brokers := assignments.get(replica.topic_partition, ())):
                groups[source, replica.topic_partition.topic, brokers].append(replica)
    return groups


def _is_settled(partition: PartitionDescription) -> bool:
    is_moving = partition.adding_replicas or partition.removing_replicas
    return not is_moving and partition.leader in partition.replicas


def _may_receive(facts: Facts, target: int, before: Sequence[int], after: Sequence[int]) -> bool:
    """Whether a broker takes replicas, and they stay spread over as many racks and machines."""
    brokers = {each.broker_id: each for each in facts.cluster.brokers}
    if target in before or not all(each in facts.answers and each in brokers for each in after):
        return False

    def machine(broker_id: int) -> str:
        described = facts.answers[broker_id].broker.machine
        return (described and described.machine_id) or brokers[broker_id].address.host

    return not (brokers[target].is_draining or brokers[target].demotion) and all(
        len(set(map(place, after))) >= len(set(map(place, before)))
        for place in (machine, lambda broker_id: brokers[broker_id].rack)
    )


def _retentions(shortage: Shortage) -> Iterator[Remedy]:
    """Yield a size limit for each topic that may have one, first those that groups have read."""
    facts = shortage.facts
    topics = [each for each in shortage.large_topics() if not why_kept(facts, each[0])]
    for name, replicas in sorted(topics, key=lambda each: bool(facts.unread.get(each[0]))):
        if (limit := _limit(shortage, replicas, lambda replica: replica.size_bytes)) is None:
            continue
        deleted, records = _deleted_records(facts, name, limit.kept_bytes)
        text = (
            f"Enlarge the disk, or keep only the newest {as_size(limit.kept_bytes)} of each "
            f"partition of topic {name} from now on. That frees about {as_size(limit.freed_bytes)} "
            f"here, and permanently deletes about the oldest {deleted:,} of its "
            f"{counted(records, 'record')} on all brokers.{_unread(facts, name)}"
        )
        command = f"ottla topic alter NAME --config retention.bytes={limit.kept_bytes}"
        yield Remedy(text, about(name, command), (name,))


def _deleted_records(facts: Facts, topic: str, kept_bytes: int) -> tuple[int, int]:
    """Estimate the records that a limit deletes in the whole cluster, and count all of them."""
    replicas = [
        replica
        for answer in facts.answers.values()
        for directory in answer.broker.log_directories
        for replica in directory.partitions
        if replica.topic_partition.topic == topic
    ]
    largest = {each.topic_partition: each for each in sorted(replicas, key=size_of)}
    deleted = records = 0
    for each in largest.values():
        count = each.log_end_offset - each.log_start_offset
        records += count
        deleted += count * max(0, each.size_bytes - kept_bytes) // max(1, each.size_bytes)
    return deleted, records
