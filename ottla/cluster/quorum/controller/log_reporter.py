"""Reports the state of this broker's logs to the controller, when leader election depends on it.

That applies to every leaderless partition (:mod:`ottla.controller.log_reports` explains why), and
to a followed partition whose log is unusable here, so that this broker no longer counts as in sync.
Reports are repeated until their outcome is in the metadata log, because a deposed controller
forgets them, and other replicas may not have reported yet.
"""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from itertools import pairwise
from typing import Final, Protocol

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.waiting import wait_for_event
from ottla.controller.requests import EarlierEpoch, LogReport, ReportLogs
from ottla.model.errors import OttlaError
from ottla.model.ids import (
    NO_BROKER,
    NO_BROKER_EPOCH,
    NO_LEADER_EPOCH,
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    Offset,
    TopicPartition,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.log_condition import LogCondition, StoppedLog
from ottla.model.replacing import replace
from ottla.storage.directory.opening_report import OpeningReport
from ottla.storage.log.log import PartitionLog

REPEAT_MS: Final = 500
"""A report that has changed nothing is repeated so often."""

REPORT_TIMEOUT_MS: Final = 5_000

EARLIER_EPOCHS_MAX: Final = 16
"""Epochs reported per suspect log. Only those in which it got records count."""


class HostedLog(Protocol):
    """See :class:`~ottla.cluster.replicas.partitions.partition.Partition`."""

    @property
    def log(self) -> PartitionLog:
        """What it has."""

    @property
    def high_watermark(self) -> Offset:
        """The end of what it knows to be committed."""

    @property
    def was_in_sync(self) -> bool:
        """Whether it has been in sync since the broker started."""


class Hosted(Protocol):
    """See :class:`~ottla.cluster.replicas.partitions.replica_manager.ReplicaManager`."""

    @property
    def partitions(self) -> Mapping[TopicPartition, HostedLog]:
        """Those whose logs can be used."""

    @property
    def offline(self) -> Collection[TopicPartition]:
        """Those whose logs cannot."""

    def known_high_watermark(self, topic_partition: TopicPartition) -> Offset:
        """Return up to where a log was known to be committed when the broker started."""

    def at_clean_stop(self, topic_partition: TopicPartition) -> StoppedLog | None:
        """Return what a log that could not be opened held at the last clean stop, if known."""

    @property
    def leaderless(self) -> Collection[TopicPartition]:
        """Those of the former without a leader."""


class DueReports:
    """What there is to report at the moment. Nothing here waits."""

    def __init__(self, broker_id: BrokerId, hosted: Hosted) -> None:
        """Report on ``hosted``."""
        self._broker_id = broker_id
        self._hosted = hosted
        self._since_ms: dict[TopicPartition, int] = {}
        self.stopped_epoch: BrokerEpoch | None = None
        """The broker epoch in which its logs were last closed in good order."""
        self.last_epoch = NO_BROKER_EPOCH
        """The broker epoch in which its directory was last used, from the directory itself."""

    def take(self, image: ClusterImage, *, now_ms: int) -> Iterator[LogReport]:
        """Return the reports that ``image``, which is applied, asks for."""
        me = image.brokers.get(self._broker_id)
        if me is None or me.fenced:
            return
        waiting = {*self._hosted.leaderless, *self._hosted.offline}
        for topic_partition in self._since_ms.keys() - waiting:
            del self._since_ms[topic_partition]
        for topic_partition in sorted(waiting):
            part = image.partition(topic_partition)
            if part is None or not self._matters(topic_partition, part):
                continue
            last_epoch, end_offset, high_watermark, condition = self._held(topic_partition, me)
            hosted = self._hosted.partitions.get(topic_partition)
            report = LogReport(
                topic_id=image.topics[topic_partition.topic].topic_id,
                partition=topic_partition.partition,
                leader_epoch=part.leader_epoch,
                last_epoch=last_epoch,
                start_offset=0 if hosted is None else hosted.log.log_start_offset,
                end_offset=end_offset,
                high_watermark=high_watermark,
                condition=condition,
                waited_ms=now_ms - self._since_ms.setdefault(topic_partition, now_ms),
            )
            if hosted is not None and condition is LogCondition.SUSPECT:
                entries = hosted.log.leader_epochs.entries[-EARLIER_EPOCHS_MAX - 1 :]
                earlier = (EarlierEpoch(a.epoch, b.start_offset) for a, b in pairwise(entries))
                report = replace(report, earlier_epochs=tuple(earlier))
            stopped = self._hosted.at_clean_stop(topic_partition)
            # After an earlier stop than the last one, more may have been committed.
            if stopped is not None and self.stopped_epoch == me.previous_epoch:
                report = replace(
                    report,
                    start_offset=stopped.start_offset,
                    stopped_end_offset=stopped.end_offset,
                    stopped_last_epoch=stopped.last_epoch,
                )
            yield report

    def may_stop_clean(self, image: ClusterImage) -> bool:
        """Whether the logs that count may be taken for complete at the next start.

        What this incarnation found doubtful, and no leader has confirmed since, stays so.
        """
        me = image.brokers.get(self._broker_id)
        return me is not None and all(
            self._condition(hosted, me) is LogCondition.COMPLETE
            for topic_partition, hosted in self._hosted.partitions.items()
            if self._counts(image.partition(topic_partition))
        )

    def _counts(self, part: PartitionImage | None) -> bool:
        return part is not None and (
            self._broker_id in part.in_sync_replicas
            or self._broker_id in part.eligible_leader_replicas
        )

    def _matters(self, topic_partition: TopicPartition, part: PartitionImage) -> bool:
        if part.leader == NO_BROKER:
            return True
        return topic_partition in self._hosted.offline and self._counts(part)

    def _held(
        self, topic_partition: TopicPartition, me: BrokerImage
    ) -> tuple[LeaderEpoch, Offset, Offset, LogCondition]:
        hosted = self._hosted.partitions.get(topic_partition)
        if hosted is None:
            known = self._hosted.known_high_watermark(topic_partition)
            return NO_LEADER_EPOCH, Offset(0), known, LogCondition.DAMAGED
        latest = hosted.log.leader_epochs.latest
        return (
            NO_LEADER_EPOCH if latest is None else latest.epoch,
            hosted.log.log_end_offset,
            hosted.high_watermark,
            self._condition(hosted, me),
        )

    def _condition(self, hosted: HostedLog, me: BrokerImage) -> LogCondition:
        """Return the log's condition; one last used in an earlier epoch is old."""
        if hosted.was_in_sync:
            return LogCondition.COMPLETE
        recovery = hosted.log.recovery
        if me.previous_epoch == NO_BROKER_EPOCH:
            return max(recovery.condition, LogCondition.RECOVERED)
        if not recovery.clean:
            is_older = self.last_epoch not in {NO_BROKER_EPOCH, me.previous_epoch}
            least = LogCondition.SUSPECT if is_older else LogCondition.RECOVERED
            return max(recovery.condition, least)
        if self.stopped_epoch != me.previous_epoch:
            return LogCondition.DAMAGED
        return recovery.condition


class LogReporter:
    """Reports for one broker, on the event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        controller: ControllerClient,
        metadata: MetadataCache,
        due: DueReports,
        clock: Clock,
    ) -> None:
        """Report what is ``due``; ``metadata`` is what this broker has applied."""
        self._broker_id = broker_id
        self._controller = controller
        self._metadata = metadata
        self._clock = clock
        self._due = due
        self._changed = asyncio.Event()
        metadata.subscribe(lambda _image: self.wake())

    def logs_opened(self, report: OpeningReport) -> None:
        """Take the epochs in which the logs were closed in good order, and used last."""
        self._due.stopped_epoch = report.stopped_broker_epoch
        self._due.last_epoch = report.last_broker_epoch

    def may_stop_clean(self) -> bool:
        """Whether a stop in good order proves the logs complete; see :class:`DueReports`."""
        return self._due.may_stop_clean(self._metadata.image)

    def wake(self) -> None:
        """Look whether there is something new to report."""
        self._changed.set()

    async def run(self) -> None:
        """Report what there is to report, until cancelled."""
        reported: frozenset[object] = frozenset()
        repeat_at_ms = 0
        while True:
            self._changed.clear()
            due = self._take()
            # Unrelated changes of the metadata may keep the timeout below from ever expiring.
            if due and (_facts(due) != reported or self._clock.now_ms() >= repeat_at_ms):
                await self._report(due)
                reported, repeat_at_ms = _facts(due), self._clock.now_ms() + 2 * REPEAT_MS
                continue
            if not await wait_for_event(self._changed, REPEAT_MS if due else None):
                reported = frozenset()

    async def report(self) -> None:
        """Report at once; by then this broker leads what it is to lead because of it."""
        await self._report(self._take())

    def _take(self) -> tuple[LogReport, ...]:
        return tuple(self._due.take(self._metadata.image, now_ms=self._clock.now_ms()))

    async def _report(self, logs: tuple[LogReport, ...]) -> None:
        for first in range(0, len(logs), PARTITIONS_PER_REQUEST_MAX):
            request = ReportLogs(
                broker_id=self._broker_id,
                broker_epoch=self._metadata.image.brokers[self._broker_id].broker_epoch,
                logs=logs[first : first + PARTITIONS_PER_REQUEST_MAX],
            )
            try:
                await self._controller.submit(request, timeout_ms=REPORT_TIMEOUT_MS)
            except OttlaError:
                # There is no controller now, or one of the first version, which needs no reports.
                return


def _facts(reports: tuple[LogReport, ...]) -> frozenset[object]:
    """Return what is reported but for the time that passes."""
    return frozenset(
        (log.topic_id, log.partition, log.leader_epoch, log.end_offset, log.condition)
        for log in reports
    )
