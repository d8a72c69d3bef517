"""Without a leader, the most complete log is elected, whatever the other replicas are like."""

import pytest

from ottla.controller.log_reports import (
    LEADERLESS_WAIT_MAX_MS,
    SINGLE_HOLDER_WAIT_MAX_MS,
    UNCLEAN_WAIT_MS,
)
from ottla.controller.requests import (
    EarlierEpoch,
    ElectLeaders,
    FenceBroker,
    ListReportedLogs,
    LogReport,
    ReportedLog,
    ReportLogs,
    UnfenceBroker,
)
from ottla.model.errors import InvalidRequestError, StaleBrokerEpochError
from ottla.model.ids import NO_BROKER, BrokerId, LeaderEpoch, Offset, TopicPartition
from ottla.model.log_condition import LogCondition
from ottla.model.replacing import replace
from tests.controller.metadata import Metadata, brokers, codes, registration

COMPLETE, RECOVERED = LogCondition.COMPLETE, LogCondition.RECOVERED
SUSPECT, DAMAGED = LogCondition.SUSPECT, LogCondition.DAMAGED
WEB = TopicPartition("web", 0)


class Cluster(Metadata):
    """Three brokers that report their logs, and a topic on all of them."""

    def __init__(self, *, min_insync_replicas: int = 2, **configs: str) -> None:
        super().__init__()
        self.lives = dict.fromkeys((1, 2, 3), 0)
        for broker in self.lives:
            self.begin(broker)
        self.create(
            "web",
            partitions=1,
            replication_factor=3,
            configs={"min.insync.replicas": str(min_insync_replicas), **configs},
        )
        self.move("web", 1, 2, 3)

    def begin(self, broker: int) -> None:
        """Start a broker; it was killed if it ran."""
        self.lives[broker] += 1
        self.submit(registration(broker, incarnation=self.lives[broker], reports_logs=True))
        epoch = self.epoch_of(broker)
        self.submit(UnfenceBroker(broker_id=BrokerId(broker), broker_epoch=epoch))

    def begin_all(self) -> None:
        for broker in self.lives:
            self.submit(registration(broker, incarnation=self.lives[broker] + 1, reports_logs=True))
        for broker in self.lives:
            self.begin(broker)

    def held(
        self,
        end: int,
        condition: LogCondition = RECOVERED,
        *,
        epoch: int = 0,
        high_watermark: int = 0,
        waited_ms: int = 0,
    ) -> LogReport:
        return LogReport(
            topic_id=self.topic("web").topic_id,
            partition=0,
            leader_epoch=self.partition("web").leader_epoch,
            last_epoch=LeaderEpoch(epoch),
            end_offset=Offset(end),
            high_watermark=Offset(high_watermark),
            condition=condition,
            waited_ms=waited_ms,
        )

    def report(self, broker: int, log: LogReport) -> int:
        """Have a broker report; return who leads then."""
        request = ReportLogs(
            broker_id=BrokerId(broker), broker_epoch=self.epoch_of(broker), logs=(log,)
        )
        self.submit(request)
        return self.leader

    def replace_disk(self, broker: int) -> None:
        for directory in (1, 2):
            self.lives[broker] += 1
            incarnation = self.lives[broker]
            self.submit(
                registration(
                    broker, incarnation=incarnation, reports_logs=True, directory=directory
                )
            )

    @property
    def holders(self) -> list[int]:
        partition = self.partition("web")
        return sorted((*partition.in_sync_replicas, *partition.eligible_leader_replicas))

    @property
    def leader(self) -> int:
        return self.partition("web").leader


def test_no_replica_leads_only_because_it_is_back_first() -> None:
    cluster = Cluster()

    cluster.begin_all()

    assert cluster.leader == NO_BROKER


def test_most_complete_log_leads_once_all_holders_have_reported() -> None:
    cluster = Cluster()
    cluster.begin_all()

    assert cluster.report(1, cluster.held(10_000)) == NO_BROKER
    assert cluster.report(2, cluster.held(40_000)) == NO_BROKER
    assert cluster.report(3, cluster.held(40_000)) == 2


def test_later_epoch_is_more_complete_than_a_longer_log() -> None:
    cluster = Cluster()
    cluster.begin_all()
    cluster.report(1, cluster.held(50, epoch=3))
    cluster.report(2, cluster.held(70, epoch=2))

    assert cluster.report(3, cluster.held(40, epoch=3)) == 1


def test_copy_that_lacks_what_was_committed_is_not_eligible_any_more() -> None:
    cluster = Cluster(min_insync_replicas=3)
    cluster.begin_all()
    cluster.report(1, cluster.held(10))
    cluster.report(2, cluster.held(40, high_watermark=30))
    cluster.report(3, cluster.held(35))

    partition = cluster.partition("web")

    assert partition.in_sync_replicas == brokers(2)
    assert partition.eligible_leader_replicas == brokers(3)


def test_copies_that_are_the_same_are_in_sync_at_once() -> None:
    cluster = Cluster()
    cluster.begin_all()
    cluster.report(1, cluster.held(30))
    cluster.report(2, cluster.held(40))
    cluster.report(3, cluster.held(40))

    assert cluster.partition("web").in_sync_replicas == brokers(2, 3)


def test_of_equal_copies_one_that_was_in_sync_leads() -> None:
    cluster = Cluster(min_insync_replicas=1)
    cluster.fence(1, 2, 3)
    cluster.begin_all()
    assert cluster.partition("web").in_sync_replicas == brokers(3)

    for broker in (1, 2, 3):
        cluster.report(broker, cluster.held(40))

    assert cluster.leader == 3


def test_holder_that_can_lack_nothing_need_not_wait_for_others() -> None:
    cluster = Cluster()
    cluster.begin_all()

    assert cluster.report(2, cluster.held(40, COMPLETE)) == 2


def test_replica_that_has_more_than_the_only_holder_leads() -> None:
    cluster = Cluster(min_insync_replicas=1)
    cluster.begin_all()
    (holder,) = cluster.partition("web").in_sync_replicas
    assert cluster.partition("web").eligible_leader_replicas == ()
    others = sorted({1, 2, 3} - {holder})

    cluster.report(holder, cluster.held(10))
    cluster.report(others[0], cluster.held(40))

    assert cluster.report(others[1], cluster.held(30)) == others[0]


@pytest.mark.parametrize("condition", [COMPLETE, RECOVERED])
def test_only_holder_leads_though_another_log_ends_in_a_later_epoch(
    condition: LogCondition,
) -> None:
    cluster = Cluster(min_insync_replicas=1)
    cluster.begin_all()
    (holder,) = cluster.partition("web").in_sync_replicas
    others = sorted({1, 2, 3} - {holder})

    for other in others:
        cluster.report(other, cluster.held(36, COMPLETE, epoch=4))

    assert cluster.report(holder, cluster.held(36, condition, epoch=3)) == holder


def test_two_holders_need_not_wait_for_a_third_that_does_not_come_back() -> None:
    cluster = Cluster(min_insync_replicas=3)
    cluster.begin_all()
    cluster.report(1, cluster.held(30))

    assert cluster.report(2, cluster.held(40, waited_ms=LEADERLESS_WAIT_MAX_MS - 1)) == NO_BROKER
    assert cluster.report(2, cluster.held(40, waited_ms=LEADERLESS_WAIT_MAX_MS)) == 2


def test_single_holder_may_have_lost_its_end_unnoticed_and_waits_longer_for_another() -> None:
    cluster = Cluster()
    cluster.begin_all()
    first, second = cluster.holders
    (other,) = {1, 2, 3} - {first, second}
    cluster.report(other, cluster.held(20))
    waited = cluster.held(30, waited_ms=SINGLE_HOLDER_WAIT_MAX_MS - 1)

    assert cluster.report(first, waited) == NO_BROKER
    assert cluster.report(second, cluster.held(40)) == second


def test_single_holder_leads_when_no_other_comes_back() -> None:
    cluster = Cluster()
    cluster.begin_all()
    holder = cluster.holders[0]

    assert cluster.report(holder, cluster.held(40, waited_ms=SINGLE_HOLDER_WAIT_MAX_MS)) == holder


def test_holder_that_was_away_at_an_election_is_noted_until_it_is_in_sync() -> None:
    cluster = Cluster()
    cluster.begin_all()
    holder, absent = cluster.holders
    cluster.report(holder, cluster.held(40, waited_ms=SINGLE_HOLDER_WAIT_MAX_MS))
    assert cluster.partition("web").uncounted_holders == brokers(absent)

    assert cluster.propose("web", holder, absent) == "NONE"

    assert cluster.partition("web").uncounted_holders == ()


@pytest.mark.parametrize(
    ("condition", "write_caching", "uncounted"),
    [(RECOVERED, "false", ()), (SUSPECT, "false", (2, 3)), (RECOVERED, "true", (2, 3))],
)
def test_absent_replicas_are_noted_if_the_only_holder_may_have_lost_records(
    condition, write_caching, uncounted
):
    cluster = Cluster(min_insync_replicas=1, **{"write.caching": write_caching})
    cluster.fence(2, 3, 1)
    cluster.begin(1)

    assert cluster.report(1, cluster.held(40, condition)) == 1
    assert cluster.partition("web").uncounted_holders == brokers(*uncounted)


def test_holder_whose_absence_proves_nothing_is_not_noted() -> None:
    cluster = Cluster()
    cluster.begin_all()

    cluster.report(cluster.holders[0], cluster.held(40, COMPLETE))

    assert cluster.partition("web").uncounted_holders == ()


def test_single_holder_waits_no_longer_where_one_replica_commits() -> None:
    cluster = Cluster(min_insync_replicas=1)
    cluster.begin_all()
    (holder,) = cluster.holders

    assert cluster.report(holder, cluster.held(40, waited_ms=LEADERLESS_WAIT_MAX_MS)) == holder


def test_only_holder_does_not_wait() -> None:
    cluster = Cluster()
    cluster.begin_all()
    first, second = cluster.holders
    cluster.replace_disk(second)

    assert cluster.report(first, cluster.held(40, waited_ms=LEADERLESS_WAIT_MAX_MS)) == first


def test_replica_does_not_lead_on_the_word_of_a_holder_that_has_gone_again() -> None:
    cluster = Cluster(min_insync_replicas=1)
    cluster.fence(2, 3, 1)
    cluster.begin(2)
    cluster.begin(1)
    cluster.report(1, cluster.held(40_000))
    cluster.fence(1)

    assert cluster.report(2, cluster.held(10_000, waited_ms=LEADERLESS_WAIT_MAX_MS)) == NO_BROKER


def test_preferred_leader_is_not_elected_before_it_is_known_what_it_has() -> None:
    cluster = Cluster()
    cluster.fence(2, 3, 1)
    cluster.begin(1)

    assert cluster.elect_leader("web") == "PREFERRED_LEADER_NOT_AVAILABLE"
    assert cluster.leader == NO_BROKER


def test_suspect_holder_waits_for_the_others() -> None:
    cluster = Cluster()
    cluster.begin_all()
    waited = cluster.held(40, SUSPECT, waited_ms=10 * LEADERLESS_WAIT_MAX_MS)

    assert cluster.report(2, waited) == NO_BROKER
    assert cluster.report(1, cluster.held(30, SUSPECT)) == NO_BROKER
    assert cluster.report(3, cluster.held(20, SUSPECT)) == 2


def test_holder_that_ends_before_what_another_knows_to_be_committed_is_not_sound() -> None:
    cluster = Cluster()
    cluster.begin_all()
    holder, other = cluster.holders
    (third,) = {1, 2, 3} - {holder, other}
    cluster.report(third, cluster.held(20))
    cluster.report(holder, cluster.held(10, epoch=1))

    assert cluster.report(other, cluster.held(41, SUSPECT, epoch=2, high_watermark=14)) == other


@pytest.mark.parametrize(
    ("earlier", "is_elected"),
    [((1, 19), True), ((1, 20), True), ((1, 18), False), ((2, 19), False)],
)
def test_suspect_holder_with_a_later_epoch_leads_if_it_contains_the_sound_log(earlier, is_elected):
    cluster = Cluster()
    cluster.begin_all()
    sound, suspect = cluster.holders
    (third,) = {1, 2, 3} - {sound, suspect}
    cluster.report(third, cluster.held(5, epoch=0))
    cluster.report(sound, cluster.held(19, epoch=1, high_watermark=15))
    held = cluster.held(22, SUSPECT, epoch=4, high_watermark=12)

    leader = cluster.report(suspect, replace(held, earlier_epochs=(EarlierEpoch(*earlier),)))

    assert leader == (suspect if is_elected else sound)


def test_log_that_has_never_had_a_record_is_continued_by_every_other() -> None:
    cluster = Cluster()
    cluster.begin_all()
    holder, other = cluster.holders
    (third,) = {1, 2, 3} - {holder, other}
    cluster.report(third, cluster.held(38, epoch=3))
    cluster.report(holder, cluster.held(0, epoch=-1))

    assert cluster.report(other, cluster.held(41, SUSPECT, epoch=3)) == other


def test_damaged_copies_are_not_elected() -> None:
    cluster = Cluster()
    cluster.begin_all()
    for broker in (1, 2, 3):
        assert cluster.report(broker, cluster.held(40, DAMAGED)) == NO_BROKER


def test_damaged_copy_does_not_keep_a_sound_one_from_leading() -> None:
    cluster = Cluster()
    cluster.begin_all()
    cluster.report(1, cluster.held(0, DAMAGED, epoch=-1))
    cluster.report(2, cluster.held(0, DAMAGED, epoch=-1))

    assert cluster.report(3, cluster.held(40)) == 3


def test_log_whose_records_were_all_deleted_counts_with_its_end() -> None:
    cluster = Cluster()
    cluster.begin_all()
    cluster.report(1, cluster.held(900, epoch=5))
    cluster.report(2, cluster.held(1_000, epoch=-1))

    assert cluster.report(3, cluster.held(900, epoch=5)) == 2


def test_report_of_an_earlier_reign_counts_for_nothing() -> None:
    cluster = Cluster()
    cluster.begin_all()
    old = replace(cluster.held(40, COMPLETE), leader_epoch=LeaderEpoch(0))

    assert cluster.report(2, old) == NO_BROKER


def test_report_of_an_earlier_broker_epoch_counts_for_nothing() -> None:
    cluster = Cluster()
    cluster.begin_all()
    cluster.report(1, cluster.held(90))
    cluster.begin(1)
    cluster.report(2, cluster.held(40))

    assert cluster.report(3, cluster.held(40)) == NO_BROKER
    assert cluster.report(1, cluster.held(10)) == 2


def test_broker_of_another_broker_epoch_cannot_report() -> None:
    cluster = Cluster()
    request = ReportLogs(broker_id=BrokerId(1), broker_epoch=cluster.epoch_of(1), logs=())
    cluster.begin(1)

    with pytest.raises(StaleBrokerEpochError):
        cluster.submit(request)


# --- While a leader serves --


def test_follower_whose_log_cannot_be_used_is_not_in_sync() -> None:
    cluster = Cluster()

    assert cluster.report(2, cluster.held(0, DAMAGED)) == 1
    assert cluster.partition("web").in_sync_replicas == brokers(1, 3)


def test_leader_whose_log_cannot_be_used_is_followed_by_another() -> None:
    cluster = Cluster()

    assert cluster.report(1, cluster.held(0, DAMAGED)) == 2
    assert cluster.partition("web").in_sync_replicas == brokers(2, 3)


def test_last_holder_stays_in_sync_and_does_not_lead_what_it_cannot_serve() -> None:
    cluster = Cluster(min_insync_replicas=1)
    cluster.fence(2, 3)

    assert cluster.report(1, cluster.held(0, DAMAGED)) == NO_BROKER
    assert cluster.partition("web").in_sync_replicas == brokers(1)


# --- Unclean elections ---


def test_topic_that_allows_it_goes_on_with_the_best_of_those_that_are_there() -> None:
    cluster = Cluster(min_insync_replicas=1, **{"unclean.leader.election.enable": "true"})
    cluster.fence(2, 3, 1)
    cluster.begin(2)
    cluster.begin(3)
    cluster.report(2, cluster.held(10, waited_ms=UNCLEAN_WAIT_MS - 1))

    assert cluster.leader == NO_BROKER
    assert cluster.report(3, cluster.held(20, waited_ms=UNCLEAN_WAIT_MS)) == 3
    assert cluster.partition("web").unclean_epoch == cluster.partition("web").leader_epoch


def test_request_for_a_leader_gets_the_most_complete_one() -> None:
    cluster = Cluster(min_insync_replicas=1)
    cluster.fence(2, 3, 1)
    cluster.begin(2)
    cluster.begin(3)
    cluster.report(2, cluster.held(10))
    cluster.report(3, cluster.held(20))

    assert cluster.leader == NO_BROKER
    assert cluster.elect_leader("web", unclean=True) == "NONE"
    assert cluster.leader == 3
    assert cluster.partition("web").uncounted_holders == brokers(1)
    assert cluster.partition("web").unclean_epoch == cluster.partition("web").leader_epoch


def test_named_leader_leads_where_another_one_does_and_what_it_lacks_may_go() -> None:
    cluster = Cluster()
    request = ElectLeaders(partitions=(WEB,), unclean=True, leader=BrokerId(3))

    assert codes(cluster.submit(request)) == ["NONE"]
    partition = cluster.partition("web")
    assert (partition.leader, partition.in_sync_replicas) == (3, brokers(3))
    assert partition.unclean_epoch == partition.leader_epoch


def test_leader_is_named_for_an_unclean_election_alone() -> None:
    with pytest.raises(InvalidRequestError):
        Cluster().submit(ElectLeaders(partitions=(WEB,), leader=BrokerId(3)))


def test_what_was_reported_of_partitions_without_a_leader_can_be_listed() -> None:
    cluster = Cluster()
    cluster.begin_all()
    cluster.report(2, cluster.held(40, high_watermark=30))

    assert cluster.submit(ListReportedLogs()) == (
        ReportedLog(
            topic_partition=WEB,
            broker_id=BrokerId(2),
            end_offset=Offset(40),
            high_watermark=Offset(30),
            condition=RECOVERED,
        ),
    )


def elected_after_a_missed_deletion(condition: LogCondition, end: int) -> Cluster:
    cluster = Cluster(min_insync_replicas=1)
    cluster.fence(1, 2, 3)
    cluster.begin_all()
    cluster.report(1, cluster.held(end))
    cluster.report(2, cluster.held(10))
    cluster.report(3, replace(cluster.held(71, condition), start_offset=52))
    return cluster


@pytest.mark.parametrize("end", [71, 74])
def test_replica_that_an_election_takes_in_is_told_of_the_deletion_it_missed(end: int) -> None:
    partition = elected_after_a_missed_deletion(RECOVERED, end).partition("web")

    assert 1 in partition.in_sync_replicas
    assert partition.deleted_before == 52


def test_suspect_copy_that_begins_late_deletes_nothing_from_the_elected_one() -> None:
    partition = elected_after_a_missed_deletion(SUSPECT, 74).partition("web")

    assert (partition.leader, partition.deleted_before) == (1, 0)


def test_deletion_does_not_reach_offsets_that_a_shorter_leader_will_give_out_again() -> None:
    cluster = elected_after_a_missed_deletion(RECOVERED, 74)
    cluster.begin_all()
    for broker in (1, 2, 3):
        cluster.report(broker, cluster.held(10))

    assert cluster.partition("web").deleted_before == 10


def test_of_equal_holders_a_sound_one_leads() -> None:
    cluster = Cluster(min_insync_replicas=3)
    cluster.begin_all()
    cluster.report(1, cluster.held(40, SUSPECT))
    cluster.report(2, cluster.held(40))

    assert cluster.report(3, cluster.held(40)) == 2


# --- Damaged holders that know where they ended ---


def without_the_first() -> Cluster:
    """Broker 1 stopped first, and is neither in sync nor eligible."""
    cluster = Cluster()
    cluster.submit(FenceBroker(broker_id=BrokerId(1), broker_epoch=cluster.epoch_of(1)))
    cluster.begin_all()
    assert cluster.holders == [2, 3]
    return cluster


def damaged_since(cluster: Cluster, *, end: int, epoch: int, start: int = 0) -> LogReport:
    report = cluster.held(0, DAMAGED, epoch=-1)
    return replace(report, start_offset=start, stopped_end_offset=end, stopped_last_epoch=epoch)


@pytest.mark.parametrize("end", [100, 101])
def test_replica_that_has_all_that_a_damaged_holder_had_leads(end: int) -> None:
    cluster = without_the_first()
    before = cluster.partition("web")
    cluster.report(2, damaged_since(cluster, end=100, epoch=4, start=30))

    assert cluster.report(1, cluster.held(end, COMPLETE, epoch=4)) == 1
    assert cluster.partition("web").unclean_epoch == before.unclean_epoch
    assert cluster.partition("web").deleted_before == 30


@pytest.mark.parametrize(
    ("end", "epoch", "condition"),
    [(99, 4, COMPLETE), (200, 3, COMPLETE), (200, 5, COMPLETE), (100, 4, DAMAGED)],
)
def test_replica_that_may_lack_what_damaged_holders_had_does_not_lead(
    end: int, epoch: int, condition: LogCondition
) -> None:
    cluster = without_the_first()
    for holder in (2, 3):
        cluster.report(holder, damaged_since(cluster, end=100, epoch=4))

    assert cluster.report(1, cluster.held(end, condition, epoch=epoch)) == NO_BROKER


def test_damaged_holder_that_does_not_know_its_end_vouches_for_nobody() -> None:
    cluster = without_the_first()
    for holder in (2, 3):
        cluster.report(holder, cluster.held(0, DAMAGED, epoch=-1))

    assert cluster.report(1, cluster.held(100, COMPLETE)) == NO_BROKER


def test_damaged_replica_that_is_not_a_holder_vouches_for_nobody() -> None:
    cluster = without_the_first()
    cluster.report(1, damaged_since(cluster, end=50, epoch=4))

    assert cluster.report(2, cluster.held(50, SUSPECT, epoch=4)) == NO_BROKER


def test_log_of_a_later_epoch_does_not_overrule_the_one_that_is_vouched_for() -> None:
    cluster = without_the_first()
    cluster.report(3, cluster.held(60, SUSPECT, epoch=5))
    cluster.report(2, damaged_since(cluster, end=100, epoch=4))

    assert cluster.report(1, cluster.held(100, COMPLETE, epoch=4)) == 1
