"""Elects leaders for leaderless partitions from the log state that their replicas report.

The first replica to return must not lead merely because it is first. Its files may be an old backup
or have lost data, and all others would be truncated to match them. So each broker reports, for
every leaderless partition, the epoch of its last record, its end offset, and how far the log can be
trusted (:class:`~ottla.model.log_condition.LogCondition`).

The most complete log
---------------------
is the one whose last record has the latest epoch and, among those, the highest end offset. Every
sound holder has all committed records. So only a log that ends later in the same epoch surpasses
it: both are prefixes of what that epoch's leader wrote. It then does not matter which replica is
faulty, or whether the winner was in sync according to the metadata. A log with a later epoch counts
only if a holder has it, because a later leader may have committed older records that it lacks. A
suspect holder may be such a log from an old backup, so it must also contain the sound holder's.

A log that was not in sync may have missed a deletion. The election then notes where the sound
holders begin (``deleted_before``), so that the deleted records do not come back with it.

When the election takes place
-----------------------------
A leader is elected as soon as one of these conditions holds:

* A holder is *complete*: its log was closed cleanly, or has been in sync since its broker
  registered. No other report is needed.
* A holder is damaged, but knows the epoch and offset at which its log ended when it stopped
  cleanly, and another replica's log ends in that epoch and no earlier. That log has every record
  that the holder had, and counts as a sound holder's.
* All holders and all serving brokers have reported, and one of the holders can open its log.
* Two holders have reported, one of them sound, and the others have not reported for
  ``LEADERLESS_WAIT_MAX_MS``: their machines may be permanently gone.
* A single holder has reported, it is sound, and the others have not reported for
  ``SINGLE_HOLDER_WAIT_MAX_MS``. That wait is longer, because a disk can silently lose the end of a
  log, and no other replica is there to reveal it. A topic that commits records with a single
  replica (``min.insync.replicas=1``) does not wait longer.
* The topic allows unclean elections, and no holder has reported for ``UNCLEAN_WAIT_MS``: the most
  complete of the available logs is elected.

Otherwise the partition waits for a holder, or for an operator's decision (``ElectLeaders``). A
holder that returns later with records that the leader lacks saves them before it truncates.

A broker also reports a log that it cannot serve although the partition has a leader. That replica
leaves the in-sync and eligible sets, and can then be rebuilt. The last holder stays in them, but
does not lead.

Reports are not in the metadata log. A controller keeps them while the partition has no leader, and
brokers repeat them for a new controller. A report expires when the partition's leader epoch or its
broker's epoch changes.
"""

from collections.abc import Mapping
from itertools import islice
from typing import Final, NamedTuple

from ottla.controller import records
from ottla.controller.brokers import registered_broker
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.elections import (
    Available,
    after_loss,
    available_brokers,
    led_uncleanly,
    settled,
    without_leader,
    without_logs_of,
)
from ottla.controller.in_sync_sets import check_partition_count
from ottla.controller.requests import LogReport, ReportedLog, ReportLogs
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules, TopicRules
from ottla.model.ids import (
    NO_BROKER,
    NO_LEADER_EPOCH,
    NO_UNCLEAN_EPOCH,
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    Offset,
    TopicId,
    TopicPartition,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.limits import REPORTED_LOGS_MAX
from ottla.model.log_condition import LogCondition
from ottla.model.replacing import replace

LEADERLESS_WAIT_MAX_MS: Final = 5_000
"""How long a leaderless partition waits for its remaining holders once two have reported. Brokers
that were killed together return sooner; a rebooting machine does not.
"""

SINGLE_HOLDER_WAIT_MAX_MS: Final = 20_000
"""How long a leaderless partition waits for its other holders when only one has reported, so that
nothing confirms that its log is complete. Most machines that lost power together have restarted by
then.
"""

UNCLEAN_WAIT_MS: Final = 1_000
"""How long a leaderless partition waits for any holder if its topic allows unclean elections. Such
a topic prefers availability, and a broker that only restarted is back by then.
"""

Reports = Mapping[BrokerId, LogReport]


class LogReports:
    """What one controller knows of partitions without a leader."""

    def __init__(self) -> None:
        """Know nothing."""
        self._reports: dict[tuple[TopicId, int], dict[BrokerId, tuple[BrokerEpoch, LogReport]]] = {}

    def take(self, request: ReportLogs) -> None:
        """Remember a broker's reports; the latest of each partition counts."""
        for log in request.logs:
            of_partition = self._reports.setdefault((log.topic_id, log.partition), {})
            of_partition[request.broker_id] = (request.broker_epoch, log)

    def of(
        self,
        topic_id: TopicId,
        number: int,
        partition: PartitionImage,
        brokers: Mapping[BrokerId, BrokerImage],
    ) -> Reports:
        """Return the reports that are about the partition as it is now, by living brokers."""
        return {
            broker_id: log
            for broker_id, (epoch, log) in self._reports.get((topic_id, number), {}).items()
            if log.leader_epoch == partition.leader_epoch
            and broker_id in partition.replicas
            and broker_id in brokers
            and brokers[broker_id].broker_epoch == epoch
        }

    def forget_led(self, image: ClusterImage) -> None:
        """Let go of what is not needed any more: the partitions have leaders, or are gone."""
        for topic_id, number in list(self._reports):
            name = image.topic_names.get(topic_id)
            partitions = () if name is None else image.topics[name].partitions
            if number >= len(partitions) or partitions[number].leader != NO_BROKER:
                del self._reports[topic_id, number]


def report_logs(
    state: MetadataState, request: ReportLogs, *, rules: ElectionRules, reports: LogReports
) -> Decision[None]:
    """Remember what a broker has, and elect leaders where that is enough to know."""
    registered_broker(state, request.broker_id, request.broker_epoch)
    check_partition_count(len(request.logs))
    image = state.image
    reports.forget_led(image)
    reports.take(request)
    available = available_brokers(image)
    steps: list[Step] = []
    for log in request.logs:
        topic = _topic(image, log)
        if topic is None:
            continue
        before = topic.partitions[log.partition]
        reported = reports.of(topic.topic_id, log.partition, before, image.brokers)
        if request.broker_id not in reported:
            continue  # The partition has changed; the broker notices and reports again.
        if before.leader == NO_BROKER:
            after = _after_reports(before, reported, available, rules.of(topic))
        else:
            after = _without_damaged(before, request.broker_id, log, available, rules.of(topic))
        if after is not before:
            steps.append((records.partition_changed(topic.topic_id, log.partition, after),))
    return decided(state, None, *steps)


def list_reported_logs(state: MetadataState, *, reports: LogReports) -> Decision[object]:
    """Return what is known of the copies of partitions without a leader."""
    image = state.image
    listed = (
        ReportedLog(
            topic_partition=TopicPartition(topic.name, number),
            broker_id=broker_id,
            end_offset=log.end_offset,
            high_watermark=log.high_watermark,
            condition=log.condition,
        )
        for topic in image.topics.values()
        for number, partition in enumerate(topic.partitions)
        if partition.leader == NO_BROKER
        for broker_id, log in sorted(
            reports.of(topic.topic_id, number, partition, image.brokers).items()
        )
    )
    return decided(state, tuple(islice(listed, REPORTED_LOGS_MAX)))


def most_complete(partition: PartitionImage, reports: Reports) -> BrokerId | None:
    """Return who has the most complete log; ``None``: there is no report.

    Where a holder is sound, only a log that continues its own is better. Else a damaged one is
    chosen only if there is no other. Of equal ones a sound holder, then any holder, and then the
    first in the order of preference.
    """
    ends = _ends(reports)
    holders = {*partition.in_sync_replicas, *partition.eligible_leader_replicas}
    sound = _sound_replicas(partition, reports)

    def completeness(replica: BrokerId) -> tuple[bool, _End, bool, bool, int]:
        is_whole = reports[replica].condition is not LogCondition.DAMAGED
        preference = -partition.replicas.index(replica)
        return is_whole, ends[replica], replica in sound, replica in holders, preference

    if not sound:
        return max(reports, key=completeness, default=None)
    reference = max(sound, key=completeness)
    continuing = {
        replica
        for replica in reports
        # Every log continues one that has never had a record.
        if reports[reference].end_offset == 0
        or ends[replica].epoch == ends[reference].epoch
        or (replica in holders and _had_earlier(reports[replica], ends[reference]))
    }
    return max(sound | continuing, key=completeness)


def _had_earlier(log: LogReport, end: _End) -> bool:
    """Whether ``log`` contains one that ends at ``end``, in an epoch before its last."""
    return any(
        earlier.epoch == end.epoch and earlier.end_offset >= end.offset
        for earlier in log.earlier_epochs
    )


def _sound_holders(partition: PartitionImage, reports: Reports) -> set[BrokerId]:
    """Return the holders that have everything that was committed, as far as the reports show.

    One that was killed and ends before a high watermark that another replica knows has lost
    something, though its files show no damage. What was committed before an unclean election does
    not count.
    """
    committed = max(
        (
            log.high_watermark
            for log in reports.values()
            if partition.unclean_epoch == NO_UNCLEAN_EPOCH
            or partition.unclean_epoch <= log.last_epoch
        ),
        default=0,
    )
    holders = {*partition.in_sync_replicas, *partition.eligible_leader_replicas}
    return {
        holder
        for holder in holders & reports.keys()
        if reports[holder].condition is LogCondition.COMPLETE
        or (
            reports[holder].condition is LogCondition.RECOVERED
            and reports[holder].end_offset >= committed
        )
    }


def _vouching_holders(partition: PartitionImage, reports: Reports) -> dict[BrokerId, LogReport]:
    """Return the damaged holders that know what their logs held at a clean stop.

    They are still holders, so nothing was committed since.
    """
    holders = {*partition.in_sync_replicas, *partition.eligible_leader_replicas}
    return {
        holder: log
        for holder, log in reports.items()
        if holder in holders and log.condition is LogCondition.DAMAGED and log.stopped_end_offset
    }


def _vouched_for(partition: PartitionImage, reports: Reports) -> set[BrokerId]:
    """Return the replicas that have all that a damaged holder had at its clean stop."""
    return {
        replica
        for held in _vouching_holders(partition, reports).values()
        for replica, log in reports.items()
        if log.condition is not LogCondition.DAMAGED
        and log.last_epoch == held.stopped_last_epoch
        and log.end_offset >= held.stopped_end_offset
    }


def _sound_replicas(partition: PartitionImage, reports: Reports) -> set[BrokerId]:
    """Return the replicas that have everything that was committed, holders or not."""
    return _sound_holders(partition, reports) | _vouched_for(partition, reports)


def _of_serving(reports: Reports, available: Available) -> Reports:
    """Return the reports of those that may lead.

    Who has reported and gone again is waited for like a holder that did not come: it may have more.
    """
    return {replica: log for replica, log in reports.items() if replica in available.unfenced}


class _End(NamedTuple):
    """Where a log ends; the larger, the more complete it is."""

    epoch: LeaderEpoch
    offset: Offset


def _ends(reports: Reports) -> dict[BrokerId, _End]:
    """Return where the logs end.

    One whose records were all deleted does not know their epoch any more. It had everything up to
    its end, so it counts as late as any that ends before it.
    """
    ends = {replica: _End(log.last_epoch, log.end_offset) for replica, log in reports.items()}
    known = [end for end in ends.values() if end.epoch != NO_LEADER_EPOCH]
    for replica, (epoch, offset) in ends.items():
        if epoch == NO_LEADER_EPOCH and offset > 0:
            epochs = (end.epoch for end in known if end.offset <= offset)
            ends[replica] = _End(max(epochs, default=NO_LEADER_EPOCH), offset)
    return ends


def _after_reports(
    partition: PartitionImage, reports: Reports, available: Available, rules: TopicRules
) -> PartitionImage:
    """Return ``partition`` with a leader, if it is known by now who should be."""
    reports = _of_serving(reports, available)
    best = most_complete(partition, reports)
    if best is None or reports[best].condition is LogCondition.DAMAGED:
        return partition
    holders = {*partition.in_sync_replicas, *partition.eligible_leader_replicas}
    conditions = {reports[holder].condition for holder in holders & reports.keys()}
    awaited = (holders | (available.unfenced & set(partition.replicas))) - reports.keys()
    waited_ms = max(log.waited_ms for log in reports.values())
    is_sound = bool(_sound_holders(partition, reports))
    is_single = len(holders) > 1 and len(holders & reports.keys()) == 1
    wait_ms = LEADERLESS_WAIT_MAX_MS
    if is_single and partition.min_insync_needed(rules.min_insync_replicas) > 1:
        wait_ms = SINGLE_HOLDER_WAIT_MAX_MS
    if (
        LogCondition.COMPLETE in conditions
        or _vouched_for(partition, reports)
        or (not awaited and not conditions <= {LogCondition.DAMAGED})
        or (is_sound and waited_ms >= wait_ms)
    ):
        return _led_by_most_complete(partition, best, reports, available, rules)
    if rules.unclean_elections and (not awaited or waited_ms >= UNCLEAN_WAIT_MS):
        return led_uncleanly(partition, best)
    return partition


def led_by_decision(
    partition: PartitionImage, reports: Reports, available: Available, rules: TopicRules
) -> PartitionImage:
    """Return ``partition`` with the best leader that there is now, because one was asked for.

    The same object: no replica serves.
    """
    reports = _of_serving(reports, available)
    best = most_complete(partition, reports)
    if best is None:
        electable = [r for r in partition.replicas if r in available.electable]
        # One that a reassignment is only bringing has the least of all.
        electable.sort(key=partition.adding_replicas.__contains__)
        return led_uncleanly(partition, electable[0]) if electable else partition
    if _sound_replicas(partition, reports):
        return _led_by_most_complete(partition, best, reports, available, rules)
    return led_uncleanly(partition, best)


def _led_by_most_complete(
    partition: PartitionImage,
    best: BrokerId,
    reports: Reports,
    available: Available,
    rules: TopicRules,
) -> PartitionImage:
    """Return ``partition`` led by ``best``, in sync with those whose logs are the same.

    A holder that only ends before ``best`` does may lack nothing but what was never committed. It
    stays eligible, unless another replica knows of more that was.
    """
    ends = _ends(reports)
    in_sync = {
        replica
        for replica in reports
        if reports[replica].condition is not LogCondition.DAMAGED and ends[replica] == ends[best]
    }
    committed = max(log.high_watermark for log in reports.values())
    holders = {*partition.in_sync_replicas, *partition.eligible_leader_replicas}
    lost = {
        holder
        for holder in holders & reports.keys() - in_sync
        if reports[holder].condition is LogCondition.DAMAGED
        or reports[holder].end_offset < committed
    }
    if all(reports[h].condition is not LogCondition.COMPLETE for h in holders & reports.keys()):
        # If no log is sound, even a replica that has left the ISR may have more.
        is_sound = _sound_replicas(partition, reports) and not rules.write_caching
        candidates = holders if is_sound else set(partition.replicas)
        partition = without_logs_of(partition, candidates - reports.keys())
    deleted_before = partition.deleted_before
    if not in_sync <= holders:
        informed = {*_sound_holders(partition, reports), *_vouching_holders(partition, reports)}
        starts = [reports[holder].start_offset for holder in informed]
        deleted_before = max([deleted_before, *starts])
    wanted = replace(
        partition,
        leader=best,
        # Offsets beyond its end will be those of new records.
        deleted_before=min(deleted_before, reports[best].end_offset),
        in_sync_replicas=tuple(r for r in partition.replicas if r in in_sync),
    )
    return settled(partition, wanted, available=available, rules=rules, lost=lost)


def _without_damaged(
    partition: PartitionImage,
    broker: BrokerId,
    log: LogReport,
    available: Available,
    rules: TopicRules,
) -> PartitionImage:
    """Return a partition that has a leader without a replica that is damaged, if others hold it."""
    others = {*partition.in_sync_replicas, *partition.eligible_leader_replicas} - {broker}
    if log.condition is not LogCondition.DAMAGED:
        return partition
    if not others:
        return without_leader(partition) if partition.leader == broker else partition
    return after_loss(partition, broker, available=available, rules=rules)


def _topic(image: ClusterImage, log: LogReport) -> TopicImage | None:
    """Return the topic of a report, if the partition exists."""
    name = image.topic_names.get(log.topic_id)
    if name is None or not 0 <= log.partition < len(image.topics[name].partitions):
        return None
    return image.topics[name]
