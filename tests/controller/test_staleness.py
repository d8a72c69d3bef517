"""Metadata is stale if a peer shows that the broker was replaced, or if all peers are silent."""

import random
from itertools import product

import pytest

from ottla.controller.staleness import (
    EXPIRED_ROUNDS,
    PRESUMED,
    SILENT_ROUNDS,
    NoResponse,
    StalenessJudge,
    Standing,
)
from tests.controller.metadata import Metadata

OWN = Standing(10)
SILENT, REFUSED = NoResponse.SILENT, NoResponse.REFUSED
FENCED, DEMOTED = Standing(11, is_fenced=True), Standing(11, is_demoted=True)
VOTERS = (0, 1, 2)


def surveyed(*responses, rounds=SILENT_ROUNDS, holds_lease=False, judge=None):
    """Return the judge of broker 0, whose peers 1, 2, ... have responded so in each round."""
    judge, by_peer = judge or StalenessJudge(), dict(enumerate(responses, start=1))
    for _ in range(rounds):
        for peer, response in by_peer.items():
            judge.responded(peer, response)
        judge.round_ended(list(by_peer), holds_lease=holds_lease)
    return judge


@pytest.mark.parametrize(("standing", "state"), [(FENCED, "fenced"), (DEMOTED, "demoted")])
def test_one_peer_with_newer_metadata_proves_that_the_broker_was_replaced(standing, state):
    verdict = surveyed(SILENT, standing, rounds=1, holds_lease=True).verdict(OWN, VOTERS)

    assert verdict.is_known
    assert verdict.reason == f"broker 2 has newer metadata, in which this broker is {state}"


@pytest.mark.parametrize(
    "responses",
    [
        pytest.param((Standing(500), Standing(500)), id="it merely lags"),
        pytest.param((OWN, OWN), id="there is no controller"),
        pytest.param((SILENT, OWN), id="the controller hangs"),
        pytest.param((REFUSED, REFUSED), id="the others have crashed"),
        pytest.param((REFUSED, SILENT), id="one has crashed and one is off"),
        pytest.param((Standing(9, is_fenced=True), OWN), id="a peer lags"),
        pytest.param((SILENT, SILENT, OWN), id="an observer responds"),
    ],
)
def test_metadata_is_not_stale_while_nobody_can_have_replaced_the_broker(responses):
    assert surveyed(*responses).verdict(OWN, VOTERS) is None


def test_single_broker_is_never_stale():
    assert surveyed().verdict(OWN, [0]) is None


def test_broker_that_knows_of_its_demotion_may_lag():
    judge = surveyed(DEMOTED, DEMOTED)

    assert judge.verdict(Standing(10, is_demoted=True), VOTERS) is None


def test_known_staleness_lasts_until_all_changes_of_the_demotion_are_applied():
    judge = surveyed(Standing(13, is_demoted=True))
    assert judge.verdict(OWN, VOTERS)
    surveyed(Standing(20, is_demoted=True), judge=judge)

    assert judge.verdict(Standing(12, is_demoted=True), VOTERS)
    assert judge.verdict(Standing(13, is_demoted=True), VOTERS) is None


def test_known_staleness_ends_when_the_others_crash():
    judge = surveyed(FENCED, FENCED)
    assert judge.verdict(OWN, VOTERS)

    assert surveyed(REFUSED, REFUSED, rounds=1, judge=judge).verdict(OWN, VOTERS) is None


def test_staleness_is_presumed_once_a_majority_is_silent_and_the_lease_has_expired():
    assert surveyed(SILENT, SILENT).verdict(OWN, VOTERS) == PRESUMED
    assert surveyed(SILENT, SILENT, holds_lease=True).verdict(OWN, VOTERS) is None
    assert surveyed(SILENT, SILENT, rounds=SILENT_ROUNDS - 1).verdict(OWN, VOTERS) is None


def test_presumption_ends_with_the_first_response():
    judge = surveyed(SILENT, SILENT)

    judge.responded(1, OWN)

    assert judge.verdict(OWN, VOTERS) is None


def test_verdict_follows_from_the_last_responses_of_the_peers_that_are_not_silent():
    chance = random.Random(1)
    standings = [Standing(*each) for each in product((9, 10, 11), (False, True), (False, True))]
    for _ in range(500):
        judge, own = StalenessJudge(), Standing(10, is_demoted=chance.random() < 0.3)
        rounds, leased_rounds = chance.randint(1, 8), chance.randint(0, 8)
        last = {peer: chance.choice([REFUSED, *standings]) for peer in (1, 2, 3)}
        responding_rounds = {peer: chance.choice([0, 0, 1, 3, 8]) for peer in last}
        for number in range(rounds):
            for peer, response in last.items():
                judge.responded(peer, response if number < responding_rounds[peer] else SILENT)
            judge.round_ended(list(last), holds_lease=number < leased_rounds)
        silent = {
            p for p, n in responding_rounds.items() if rounds - max(0, n - 1) >= SILENT_ROUNDS
        }
        heard = [last[p] for p in last.keys() - silent if responding_rounds[p]]
        heard = [each for each in heard if each is not REFUSED]
        is_replaced = any(
            each.metadata_offset > 10 and (each.is_fenced or each.is_demoted > own.is_demoted)
            for each in heard
        )
        is_cut_off = not heard and silent >= {1, 2} and rounds - leased_rounds >= EXPIRED_ROUNDS

        verdict = judge.verdict(own, VOTERS)

        assert (verdict is not None, verdict is PRESUMED) == (is_replaced or is_cut_off, is_cut_off)


def test_standing_is_that_in_the_image_and_an_unknown_broker_is_fenced():
    metadata = Metadata(brokers=3)
    metadata.fence(2)
    metadata.demote(3)
    image = metadata.machine.image

    assert [Standing.of(each, image) for each in (1, 2, 3, 4)] == [
        Standing(image.metadata_offset, is_fenced=each in {2, 4}, is_demoted=each == 3)
        for each in (1, 2, 3, 4)
    ]
