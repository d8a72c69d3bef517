"""The time is the latest that most clocks have passed, and no single machine changes it."""

import random

import pytest

from ottla.controller.agreement import JUMP_MS, AgreedTime, Electorate
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.limits import CLOCK_TOLERANCE_MS

TRUE = 1_700_000_000_000
HOUR = 3_600_000
YEAR = 365 * 24 * HOUR
SETTLE_MS = 1_500
DELAY_MS = 6 * HOUR


def electorate(hosts, *, voters=None, me=0):
    brokers = {
        number: BrokerImage(
            broker_id=number,
            broker_epoch=1,
            host=host,
            grpc_port=7092 + number,
            rack="",
            incarnation_id=b"",
            fenced=False,
        )
        for number, host in enumerate(hosts)
    }
    voters = range(len(hosts)) if voters is None else voters
    return Electorate.of(
        ClusterImage(cluster_id="cluster", brokers=brokers), me=me, voters=set(voters)
    )


ALONE = electorate("a")
THREE = electorate("abc")


class Counting:
    def __init__(self, among=THREE):
        self.time = AgreedTime(settle_ms=SETTLE_MS, jump_delay_ms=DELAY_MS)
        self.among = among
        self.now_ms = 0

    def hears(self, *clocks, confirmed=(), for_ms=2 * SETTLE_MS):
        """Count these clocks, by broker id, twice per second; ``None`` is a silent broker."""
        offsets = {number: each for number, each in enumerate(clocks) if each is not None}
        for _ in range(for_ms // 500 + 1):
            self.now_ms += 500
            self.time.count(offsets, self.among, confirmed=confirmed, now_ms=self.now_ms)
        if (bounds := self.time.bounds) is None or bounds.earliest_ms != bounds.latest_ms:
            return bounds
        return bounds.earliest_ms

    @property
    def postponed_ms(self):
        return self.time.postponed_ms(self.now_ms)


@pytest.mark.parametrize("error_ms", [YEAR, -YEAR, CLOCK_TOLERANCE_MS + 1])
@pytest.mark.parametrize("wrong", range(3))
def test_one_wrong_clock_of_three_is_outvoted(wrong, error_ms):
    clocks = [TRUE + error_ms * (number == wrong) for number in range(3)]
    assert Counting().hears(*clocks) == TRUE


def test_one_machine_of_three_confirms_nothing():
    assert Counting().hears(TRUE, None, None) is None


@pytest.mark.parametrize("apart_ms", [8_000, HOUR])
def test_clocks_need_not_agree(apart_ms):
    assert Counting().hears(TRUE + apart_ms, TRUE - apart_ms, TRUE) == TRUE


def test_two_clocks_of_three_are_the_bounds_of_the_time():
    assert Counting().hears(TRUE + YEAR, TRUE, None) == (TRUE, TRUE + YEAR)


@pytest.mark.parametrize("error_ms", [YEAR, -YEAR])
def test_a_third_clock_ends_the_doubt_at_once_and_is_no_jump(error_ms):
    counting = Counting()
    counting.hears(TRUE + error_ms, TRUE, None)
    assert counting.hears(TRUE + error_ms, TRUE, TRUE, for_ms=0) == TRUE
    assert counting.postponed_ms == 0


def test_the_time_of_drifted_clocks_stays_while_the_middle_one_is_down():
    counting = Counting()
    counting.hears(TRUE - HOUR, TRUE, TRUE + HOUR)
    assert counting.hears(TRUE - HOUR, None, TRUE + HOUR) == TRUE


def test_the_time_follows_two_clocks_that_have_both_passed_it():
    counting = Counting()
    counting.hears(TRUE, TRUE, TRUE)
    assert counting.hears(TRUE + HOUR, TRUE + 2 * HOUR, None) == TRUE + HOUR


@pytest.mark.parametrize("seed", range(20))
def test_the_true_time_is_within_the_bounds_while_no_majority_errs_in_one_direction(seed):
    chance = random.Random(seed)
    machines = chance.choice([3, 4, 5, 7])
    counting = Counting(electorate("abcdefg"[:machines]))
    wrong = (machines - 1) // 2

    for _ in range(30):
        signs = [1] * wrong + [-1] * wrong + [0] * (machines - 2 * wrong)
        chance.shuffle(signs)
        clocks = [TRUE + sign * chance.choice([0, 3_000, 8_000, HOUR, YEAR]) for sign in signs]
        counting.hears(clocks[0], *(chance.choice([each, each, None]) for each in clocks[1:]))

        earliest_ms, latest_ms = counting.time.bounds or (TRUE, TRUE)
        assert earliest_ms <= TRUE <= latest_ms


def test_a_broker_without_a_majority_takes_the_time_that_a_peer_has_had_confirmed():
    assert Counting().hears(TRUE + YEAR, TRUE, None, confirmed=[1]) == TRUE


def test_a_confirmed_time_is_not_replaced_by_that_of_a_single_peer():
    counting = Counting()
    counting.hears(TRUE, TRUE, TRUE)
    assert counting.hears(TRUE, TRUE + YEAR, None, confirmed=[1]) == TRUE


@pytest.mark.parametrize("peer", [None, TRUE])
def test_a_confirmed_time_outlasts_a_wrong_clock_while_peers_are_down(peer):
    counting = Counting()
    counting.hears(TRUE, TRUE, TRUE)
    assert counting.hears(TRUE + YEAR, peer, None) == TRUE


def test_the_confirmed_time_follows_a_drift_at_once():
    counting = Counting()
    counting.hears(TRUE, TRUE, TRUE)
    assert counting.hears(TRUE + 90, TRUE + 100, TRUE + 110, for_ms=0) == TRUE + 100


def test_clocks_that_are_wrong_in_turn_make_no_majority_while_their_views_overlap():
    counting = Counting()
    counting.hears(TRUE, TRUE + YEAR, TRUE)
    assert counting.hears(TRUE, TRUE + YEAR, TRUE + YEAR, for_ms=1_000) == TRUE


def test_brief_majorities_do_not_add_up():
    counting = Counting()
    for _ in range(3):
        counting.hears(TRUE, TRUE, TRUE, for_ms=0)
        assert counting.hears(TRUE, TRUE + YEAR, TRUE + YEAR, for_ms=1_000) == TRUE


def test_a_lasting_majority_replaces_the_time():
    counting = Counting()
    counting.hears(TRUE, TRUE, TRUE)
    assert counting.hears(TRUE, TRUE + HOUR, TRUE + HOUR) == TRUE + HOUR


def test_two_wrong_clocks_of_five_confirm_nothing_before_the_others_are_heard():
    assert Counting(electorate("abcde")).hears(TRUE + YEAR, TRUE + YEAR) is None


def test_two_voters_do_not_outvote_as_many_other_machines():
    among = electorate("abcde", voters=range(3))
    assert Counting(among).hears(TRUE + YEAR, TRUE + YEAR, TRUE, TRUE) == (TRUE, TRUE + YEAR)


def test_the_brokers_of_one_machine_have_one_vote():
    among = electorate("abcaaa", voters=range(3))
    wrong = TRUE + YEAR
    assert Counting(among).hears(wrong, TRUE, TRUE, wrong, wrong, wrong) == TRUE


def test_brokers_that_all_share_a_host_name_each_have_a_vote():
    assert Counting(electorate("aaa")).hears(TRUE + YEAR, TRUE, TRUE) == TRUE


def test_the_first_broker_of_a_new_cluster_waits_for_voters_that_have_not_registered():
    assert Counting(electorate("a", voters=range(3))).hears(TRUE) is None


def test_a_sole_voter_needs_a_second_machine_if_there_is_one():
    assert Counting(electorate("ab", voters=[0])).hears(TRUE, None) is None


def test_a_restored_broker_that_has_never_started_is_not_waited_for():
    assert Counting(electorate(["a", ""], voters=[0])).hears(TRUE) == TRUE


def test_a_lone_broker_follows_its_clock_at_once():
    counting = Counting(ALONE)
    counting.hears(TRUE)
    assert counting.hears(TRUE + YEAR, for_ms=0) == TRUE + YEAR


def jumped(*steps_ms):
    counting = Counting(ALONE)
    for step_ms in (0, *steps_ms):
        counting.hears(TRUE + step_ms, for_ms=0)
    return counting


def test_a_jump_of_days_postpones_deletions_by_the_delay():
    counting = jumped(JUMP_MS + 1)
    assert (counting.postponed_ms, counting.time.offset_before_jump_ms) == (DELAY_MS, TRUE)


def test_a_jump_of_all_three_clocks_postpones_deletions():
    counting = Counting()
    counting.hears(TRUE, TRUE, TRUE)
    counting.hears(TRUE + YEAR, TRUE + YEAR, TRUE + YEAR)
    assert counting.postponed_ms > 0


def test_the_postponement_ends_without_a_command():
    counting = jumped(YEAR)
    counting.now_ms += DELAY_MS
    assert counting.postponed_ms == 0


@pytest.mark.parametrize(
    "steps_ms",
    [[JUMP_MS], [YEAR, 0], [-YEAR], [-YEAR, 0]],
    ids=["a night", "ahead", "back", "both"],
)
def test_a_short_backward_or_corrected_jump_postpones_nothing(steps_ms):
    assert jumped(*steps_ms).postponed_ms == 0


def test_a_second_jump_keeps_the_time_before_the_first():
    assert jumped(YEAR, 2 * YEAR).time.offset_before_jump_ms == TRUE


def test_a_jump_after_the_delay_starts_from_the_time_that_was_accepted():
    counting = jumped(YEAR)
    counting.now_ms += DELAY_MS
    counting.hears(TRUE + 2 * YEAR)
    assert counting.time.offset_before_jump_ms == TRUE + YEAR


@pytest.mark.parametrize("seed", range(20))
def test_deletions_go_by_the_last_trusted_time_until_the_delay_after_the_last_jump(seed):
    chance, counting = random.Random(seed), Counting(ALONE)
    clock_ms = trusted_ms = counting.hears(TRUE, for_ms=0)
    until_ms = 0

    for _ in range(30):
        counting.now_ms += chance.choice([0, HOUR, DELAY_MS // 2, DELAY_MS])
        step_ms = chance.choice([0, HOUR, JUMP_MS, JUMP_MS + 1, YEAR]) * chance.choice([1, -1])
        counting.hears(clock_ms + step_ms, for_ms=0)
        if abs(step_ms) > JUMP_MS:
            trusted_ms = trusted_ms if counting.now_ms < until_ms else clock_ms
            is_correction = abs(clock_ms + step_ms - trusted_ms) <= JUMP_MS
            until_ms = 0 if is_correction else counting.now_ms + DELAY_MS
        clock_ms += step_ms

        expected_ms = max(0, until_ms - counting.now_ms) if clock_ms >= trusted_ms else 0
        assert (counting.time.bounds.earliest_ms, counting.postponed_ms) == (clock_ms, expected_ms)
        assert not expected_ms or counting.time.offset_before_jump_ms == trusted_ms
