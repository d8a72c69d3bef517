"""A degraded machine is one finding that names the cause, and what follows from it is none."""

import pytest

from ottla.model.confirmation import Confirmation
from ottla.model.delays import Delays
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.errors import StorageError
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.finding import Severity
from tests.tools.health.test_checks import BROKERS, NOW_MS, SOUND, only, partition, topic

REASON = "broker 2's disk takes 210 ms per sync, the others' 2 ms"
LACKING = replace(SOUND, topics=(topic("web", partition(in_sync=(0, 1))),))


def demoted(facts=LACKING, cause=DemotionCause.DISK, broker_id=2):
    demotion = Demotion(cause=cause, reason=REASON, since_ms=NOW_MS, probation_ms=20_000)
    brokers = list(BROKERS)
    brokers[broker_id] = replace(brokers[broker_id], demotion=demotion)
    return replace(facts, cluster=replace(facts.cluster, brokers=tuple(brokers)))


def describing(facts, broker_id, **changes):
    answer = facts.answers[broker_id]
    answer = replace(answer, broker=replace(answer.broker, **changes))
    return replace(facts, answers={**facts.answers, broker_id: answer})


def measuring(*delays, facts=SOUND):
    for broker_id, each in enumerate(delays):
        facts = describing(facts, broker_id, delays=each)
    return facts


def causes(facts):
    return {each.check: each.caused_by for each in examine(facts, with_consequences=True)}


def test_demotion_has_the_measurement_and_the_time_and_explains_under_replication():
    assert only(demoted()).problem == (
        "Broker 2's disk takes 210 ms per sync, the others' 2 ms; it was demoted at 08:00 UTC on "
        "2027-01-15 (cause: disk). It is out of sync for 1 partition."
    )
    assert causes(demoted()) == {"demotions": "", "partitions": "demotions"}


@pytest.mark.parametrize(
    ("cause", "words"),
    [("DISK", "I/O limits"), ("LINK", "packet loss"), ("PROCESSOR", "CPU"), ("CLOCK", "NTP")],
)
def test_each_cause_has_its_own_remedy_and_no_command(cause, words):
    finding = only(demoted(cause=DemotionCause[cause]))

    assert words in finding.remedy
    assert "healthy for 20 s" in finding.remedy
    assert finding.command == ""


def test_lagging_replica_of_another_broker_is_not_blamed_on_the_demotion():
    facts = demoted(replace(SOUND, topics=(topic("web", partition(in_sync=(0, 2))),)))

    assert causes(facts) == {"demotions": "", "partitions": ""}


def test_no_election_is_advised_for_a_demoted_broker_that_is_still_needed():
    facts = demoted(replace(SOUND, topics=(topic("web", partition(leader=1)),)), broker_id=0)

    assert only(facts).problem.endswith("still wait for it: web-0.")


def test_wrong_clock_is_a_consequence_of_the_demotion_for_it():
    facts = describing(LACKING, 2, confirmation=Confirmation(clock_ahead_ms=3_600_000))

    assert causes(demoted(facts, DemotionCause.CLOCK))["clocks"] == "demotions"
    assert causes(demoted(facts, DemotionCause.DISK))["clocks"] == ""


def test_voter_behind_a_broken_link_is_not_advised_to_be_started():
    nodes = (*SOUND.quorum.nodes[:2], replace(SOUND.quorum.nodes[2], is_connected=False))
    facts = replace(LACKING, quorum=replace(SOUND.quorum, nodes=nodes))

    assert only(demoted(facts, DemotionCause.LINK)).check == "demotions"


def test_demoted_broker_that_is_down_is_one_finding_with_the_reason():
    facts = demoted(replace(LACKING, answers={each: SOUND.answers[each] for each in (0, 1)}))

    assert only(facts).check == "brokers"
    assert "takes 210 ms per sync" in only(facts).problem


def test_full_disk_explains_under_replication():
    (directory,) = SOUND.answers[2].broker.log_directories
    full = replace(directory, error=StorageError("no space"), is_full=True)

    assert causes(describing(LACKING, 2, log_directories=(full,)))["partitions"] == "disks"


def test_disks_that_are_all_slow_are_one_finding():
    finding = only(measuring(Delays(disk_ms=200), Delays(disk_ms=210), Delays(disk_ms=190)))

    assert finding.severity is Severity.WARNING
    assert finding.problem == (
        "Writes wait for slow disks: a sync takes 210 ms on broker 1, 200 ms on broker 0, 190 ms "
        "on broker 2."
    )
    assert "no demotion would help" in finding.remedy


def test_second_slow_broker_is_reported_with_why_it_is_not_demoted():
    facts = measuring(Delays(), Delays(loop_ms=150), Delays(disk_ms=210), facts=demoted())

    _, finding = examine(facts)

    assert finding.problem.endswith("they run late by 150 ms on broker 1.")
    assert "only a minority" in finding.remedy


def test_link_that_both_ends_report_is_named_once():
    facts = measuring(Delays(links_ms={2: 50}), Delays(), Delays(links_ms={0: 60}))

    assert only(facts).problem.endswith("delayed by 60 ms between brokers 0 and 2.")
    assert only(facts).severity is Severity.NOTE


def test_short_delays_and_busy_brokers_are_no_finding():
    assert examine(measuring(Delays(disk_ms=30), Delays(loop_ms=200, is_busy=True))) == []


def test_starved_brokers_are_said_to_lack_a_processor_and_their_links_are_not_blamed():
    starved = Delays(loop_ms=150, links_ms={0: 3_000}, is_starved=True)

    finding = only(measuring(Delays(loop_ms=200, is_starved=True), starved, starved))

    assert "lack a processor" in finding.problem
    assert "no demotion would help" in finding.remedy
