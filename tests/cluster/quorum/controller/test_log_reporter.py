"""A broker reports to the controller what its logs hold, where that decides who leads."""

import asyncio
from dataclasses import dataclass, field
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.log_reporter import DueReports, LogReporter
from ottla.controller.requests import ReportLogs
from ottla.model.errors import NotControllerError
from ottla.model.ids import (
    NO_BROKER,
    BrokerEpoch,
    MetadataOffset,
    TopicId,
    TopicPartition,
)
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.log_condition import LogCondition, StoppedLog
from ottla.model.replacing import replace
from ottla.storage.log.leader_epochs import EpochStart, LeaderEpochs
from tests.cluster.world import ME, OTHER, ManualClock, broker, partition

WEB = TopicPartition("web", 0)


@dataclass
class HeldLog:
    """A log as far as reports look at it."""

    end: int = 40
    clean: bool = False
    condition: LogCondition = LogCondition.RECOVERED
    was_in_sync: bool = False
    high_watermark: int = 30

    @property
    def log(self):
        return SimpleNamespace(
            log_start_offset=3,
            log_end_offset=self.end,
            leader_epochs=LeaderEpochs([EpochStart(0, 0), EpochStart(1, 10), EpochStart(3, 25)]),
            recovery=SimpleNamespace(clean=self.clean, condition=self.condition),
        )


@dataclass
class Hosted:
    """What a broker hosts."""

    partitions: dict = field(default_factory=dict)
    offline: set = field(default_factory=set)
    leaderless: set = field(default_factory=set)
    stopped: dict = field(default_factory=dict)

    def at_clean_stop(self, topic_partition):
        return self.stopped.get(topic_partition)

    def known_high_watermark(self, topic_partition):
        return 25


def image_of(*, leader: int, in_sync=(ME,), previous_epoch: int = 7, fenced: bool = False):
    topic = TopicImage(
        topic_id=TopicId(UUID(int=9)),
        name="web",
        partitions=(partition((ME, OTHER), leader=leader, isr=in_sync),),
        configs={},
    )
    me = replace(broker(ME, fenced=fenced), previous_epoch=BrokerEpoch(previous_epoch))
    return ClusterImage(
        cluster_id="c",
        brokers={ME: me, OTHER: broker(OTHER)},
        topics={"web": topic},
        topic_names={topic.topic_id: "web"},
    )


def due(hosted: Hosted, image, *, stopped_epoch: int | None = None, now_ms: int = 0):
    reports = DueReports(ME, hosted)
    reports.stopped_epoch = stopped_epoch
    return list(reports.take(image, now_ms=now_ms))


def test_log_that_an_earlier_broker_epoch_used_last_may_lack_its_end() -> None:
    reports = DueReports(ME, Hosted({WEB: HeldLog()}, leaderless={WEB}))
    image = image_of(leader=NO_BROKER, previous_epoch=7)

    conditions = []
    for last_epoch in (7, 5):
        reports.last_epoch = last_epoch
        conditions += [report.condition for report in reports.take(image, now_ms=0)]

    assert conditions == [LogCondition.RECOVERED, LogCondition.SUSPECT]


def condition_of(log: HeldLog, *, stopped_epoch: int | None = None, previous_epoch: int = 7):
    hosted = Hosted({WEB: log}, leaderless={WEB})
    image = image_of(leader=NO_BROKER, previous_epoch=previous_epoch)
    (report,) = due(hosted, image, stopped_epoch=stopped_epoch)
    return report.condition


def test_what_has_no_leader_is_reported_with_its_end() -> None:
    (report,) = due(Hosted({WEB: HeldLog()}, leaderless={WEB}), image_of(leader=NO_BROKER))

    assert (report.last_epoch, report.end_offset, report.high_watermark) == (3, 40, 30)


def test_suspect_log_reports_where_its_earlier_epochs_end() -> None:
    hosted = Hosted({WEB: HeldLog(condition=LogCondition.SUSPECT)}, leaderless={WEB})

    (report,) = due(hosted, image_of(leader=NO_BROKER))

    assert [(each.epoch, each.end_offset) for each in report.earlier_epochs] == [(0, 10), (1, 25)]


def test_damaged_log_reports_what_it_held_only_if_that_stop_ended_the_previous_run() -> None:
    hosted = Hosted(offline={WEB}, stopped={WEB: StoppedLog(3, 40, 2)})
    image = image_of(leader=NO_BROKER, previous_epoch=7)

    (last,), (older,) = (due(hosted, image, stopped_epoch=epoch) for epoch in (7, 5))

    assert (last.start_offset, last.stopped_end_offset, last.stopped_last_epoch) == (3, 40, 2)
    assert (older.start_offset, older.stopped_end_offset) == (0, 0)


def test_fenced_broker_reports_nothing() -> None:
    hosted = Hosted({WEB: HeldLog()}, leaderless={WEB})

    assert due(hosted, image_of(leader=NO_BROKER, fenced=True)) == []


def test_replica_that_was_in_sync_in_this_broker_epoch_is_complete() -> None:
    assert condition_of(HeldLog(was_in_sync=True)) is LogCondition.COMPLETE


def test_log_that_was_closed_at_the_end_of_the_broker_epoch_before_is_what_it_says() -> None:
    log = HeldLog(clean=True, condition=LogCondition.COMPLETE)

    assert condition_of(log, stopped_epoch=7) is LogCondition.COMPLETE


def test_log_that_was_closed_in_an_earlier_broker_epoch_is_an_old_copy() -> None:
    log = HeldLog(clean=True, condition=LogCondition.COMPLETE)

    assert condition_of(log, stopped_epoch=5) is LogCondition.DAMAGED


def test_log_of_a_broker_that_the_cluster_did_not_know_proves_nothing() -> None:
    log = HeldLog(clean=True, condition=LogCondition.COMPLETE)

    assert condition_of(log, stopped_epoch=5, previous_epoch=0) is LogCondition.RECOVERED


def test_stop_proves_nothing_of_a_log_that_counts_and_was_not_confirmed() -> None:
    reports = DueReports(ME, Hosted({WEB: HeldLog()}))

    assert not reports.may_stop_clean(image_of(leader=OTHER, in_sync=(ME, OTHER)))
    assert reports.may_stop_clean(image_of(leader=OTHER, in_sync=(OTHER,)))


def test_stop_proves_that_a_log_is_complete_which_was_in_sync() -> None:
    reports = DueReports(ME, Hosted({WEB: HeldLog(was_in_sync=True)}))

    assert reports.may_stop_clean(image_of(leader=OTHER, in_sync=(ME, OTHER)))


def test_log_that_cannot_be_used_is_reported_while_it_counts_as_in_sync() -> None:
    hosted = Hosted(offline={WEB})

    (report,) = due(hosted, image_of(leader=OTHER, in_sync=(ME, OTHER)))

    assert (report.condition, report.high_watermark) == (LogCondition.DAMAGED, 25)
    assert due(hosted, image_of(leader=OTHER, in_sync=(OTHER,))) == []


def test_report_says_for_how_long_there_is_no_leader() -> None:
    reports = DueReports(ME, Hosted({WEB: HeldLog()}, leaderless={WEB}))
    image = image_of(leader=NO_BROKER)

    waited = [next(reports.take(image, now_ms=now_ms)).waited_ms for now_ms in (100, 900)]

    assert waited == [0, 800]


class Controller:
    """Takes reports, and is none at first."""

    def __init__(self) -> None:
        self.requests: list[ReportLogs] = []
        self.heard = asyncio.Event()

    async def submit(self, request, *, timeout_ms):
        self.requests.append(request)
        if len(self.requests) == 1:
            raise NotControllerError("nobody is")
        self.heard.set()


@pytest.mark.extended
async def test_report_is_repeated_until_the_metadata_log_says_who_leads() -> None:
    controller, hosted = Controller(), Hosted({WEB: HeldLog()}, leaderless={WEB})
    metadata = MetadataCache(image_of(leader=NO_BROKER))
    reporter = LogReporter(
        broker_id=ME,
        controller=controller,
        metadata=metadata,
        due=DueReports(ME, hosted),
        clock=ManualClock(),
    )
    running = asyncio.ensure_future(reporter.run())

    await controller.heard.wait()
    hosted.leaderless.clear()
    metadata.publish(replace(image_of(leader=OTHER), metadata_offset=MetadataOffset(9)))
    running.cancel()

    assert [request.logs[0].end_offset for request in controller.requests] == [40, 40]


async def test_report_is_repeated_although_other_metadata_keeps_changing() -> None:
    controller, hosted = Controller(), Hosted({WEB: HeldLog()}, leaderless={WEB})
    metadata, clock = MetadataCache(image_of(leader=NO_BROKER)), ManualClock()
    reporter = LogReporter(
        broker_id=ME,
        controller=controller,
        metadata=metadata,
        due=DueReports(ME, hosted),
        clock=clock,
    )
    running = asyncio.ensure_future(reporter.run())

    for _ in range(20):
        clock.passed_ms += 100
        metadata.publish(metadata.image)
        await asyncio.sleep(0)
    running.cancel()

    assert len(controller.requests) == 2


def test_report_says_where_the_log_begins() -> None:
    (report,) = due(Hosted({WEB: HeldLog()}, leaderless={WEB}), image_of(leader=NO_BROKER))

    assert report.start_offset == 3
