"""An observer learns of all brokers from a summary, whose size and cost do not grow with them."""

import random

import pytest

from ottla.cluster.api.admin import MetadataPosition
from ottla.cluster.quorum.agreement.settings import ConfirmedSettings
from ottla.cluster.quorum.controller.broker_sessions import Heartbeat, SessionAnswer
from ottla.cluster.quorum.controller.metadata_positions import NEVER_MS
from ottla.cluster.quorum.controller.summary import (
    CLOCKS_APART_MAX_MS,
    HEARTBEATS_APART_MAX_MS,
    Summary,
    ViewGroup,
    summarize,
)
from ottla.common.grpc.mapping import message_of, value_of
from ottla.controller.agreement import BrokerView
from ottla.model.delays import Delays
from ottla.model.limits import BROKERS_MAX
from ottla.v1 import controller_pb2
from simulation.loop import let_pass
from tests.client.call_count import CallCount
from tests.cluster.quorum.agreement.test_exchange import SETTLED_MS, YEAR_MS, error_ms
from tests.cluster.quorum.controller.controllers import with_cluster

VOTERS = 3
RETENTION = "log.retention.ms"


def encoded(answer):
    return message_of(controller_pb2.SessionAnswer, answer)


def received(views=(), positions=()):
    summary = summarize(views, positions)
    return value_of(SessionAnswer, encoded(SessionAnswer(1, 0, fenced=False, summary=summary)))


def some_ids(chance):
    return sorted({0, *chance.sample(range(60), 40)})


@pytest.mark.parametrize("seed", range(5))
def test_a_summary_keeps_each_brokers_settings_and_nearly_its_clock(seed):
    chance = random.Random(seed)
    views = [
        BrokerView(
            each,
            chance.choice([None, chance.randrange(-900, 900), YEAR_MS]),
            chance.random() < 0.8,
            chance.choice([{}, {RETENTION: "1"}, {RETENTION: "2"}]),
        )
        for each in some_ids(chance)
    ]

    for sent, view in zip(views, sorted(received(views).all_views()), strict=True):
        assert view._replace(clock_ms=sent.clock_ms) == sent
        assert view.clock_ms == pytest.approx(sent.clock_ms, abs=CLOCKS_APART_MAX_MS)


def test_a_summary_shows_no_clock_later_than_it_is():
    views = [BrokerView(each, 100 * each, is_confirmed=True, settings={}) for each in range(9)]

    assert all(it.clock_ms <= 100 * it.broker_id for it in received(views).all_views())


@pytest.mark.parametrize("seed", range(5))
def test_a_summary_keeps_each_brokers_offset_and_nearly_its_times(seed):
    chance = random.Random(seed)
    positions = []
    for each in some_ids(chance):
        heard_ms = YEAR_MS + chance.randrange(3_000)
        caught_up_ms = chance.choice([heard_ms, heard_ms - chance.randrange(9_000), NEVER_MS])
        positions.append(MetadataPosition(each, chance.choice([7, 9]), heard_ms, caught_up_ms))
    positions[0] = MetadataPosition(0, 9, YEAR_MS + 3_000, YEAR_MS + 3_000)

    restored = received(positions=positions).all_positions()

    assert restored[0] == positions[0]  # the controller's
    for sent, position in zip(positions, restored, strict=True):
        assert position[:2] == sent[:2]
        assert position[2:] == pytest.approx(sent[2:], abs=2 * HEARTBEATS_APART_MAX_MS)


@pytest.mark.parametrize(("link_ms", "is_slow"), [(20, False), (200, True)])
def test_a_summary_says_whether_any_broker_is_slow(link_ms, is_slow):
    delays = [None, Delays(), Delays(links_ms={0: link_ms})]
    views = [
        BrokerView(n, 0, is_confirmed=True, settings={}, delays=each)
        for n, each in enumerate(delays)
    ]
    assert received(views).summary.is_any_slow is is_slow


def test_a_summary_restores_no_more_views_than_a_cluster_has_brokers():
    group = ViewGroup((0, 2**31 - 1), BrokerView(0, 0, is_confirmed=True, settings={}))
    assert len(Summary((group,), (), is_any_slow=False).views()) == BROKERS_MAX


def among(brokers, scenario):
    return with_cluster(scenario, brokers=brokers, observers=brokers - VOTERS)


async def settled(cluster):
    await cluster.start(leader=0)
    await let_pass(SETTLED_MS)


@pytest.mark.extended
@pytest.mark.parametrize("error_of_one_ms", [0, YEAR_MS])
def test_the_response_to_an_observer_does_not_grow_with_the_brokers(error_of_one_ms):
    async def scenario(cluster):
        cluster[4].clock.wall_set_by_ms = error_of_one_ms
        await settled(cluster)
        return encoded(cluster.network.last_answers[3]).ByteSize()

    assert among(24, scenario) <= 1.1 * among(6, scenario)


@pytest.mark.extended
def test_the_controllers_work_grows_in_proportion_to_the_brokers():
    async def scenario(cluster):
        await settled(cluster)
        heartbeats = [
            Heartbeat(
                key,
                each.broker_epoch,
                cluster[0].image.metadata_offset,
                cluster[key].views.view(Delays()),
            )
            for key, each in cluster[0].image.brokers.items()
        ]
        sessions = [cluster[0].shell.open(each) for each in heartbeats]
        with CallCount("ottla/") as calls:
            for session, heartbeat in zip(sessions, heartbeats, strict=True):
                encoded(await session.beat(heartbeat))
        return calls.total

    assert among(24, scenario) <= 4.4 * among(6, scenario)


@pytest.mark.extended
@pytest.mark.parametrize("wrong", [[0], [0, 1, 2], [3, 7, 8]])
def test_observers_get_the_time_of_most_machines_whoever_votes(wrong):
    async def scenario(cluster):
        await settled(cluster)
        for each in wrong:
            cluster[each].clock.wall_set_by_ms = YEAR_MS
        await let_pass(SETTLED_MS)
        return {error_ms(node.cluster_clock.expiry_ms()) for node in cluster.nodes.values()}

    assert among(9, scenario) == {0}


@pytest.mark.extended
@pytest.mark.parametrize(("short", "applied"), [(4, "604800000"), (5, "1")])
def test_observers_delete_by_the_retention_that_most_machines_have(short, applied):
    async def scenario(cluster):
        for each in range(short):
            cluster[each].settings = ConfirmedSettings({RETENTION: "1"})
        await settled(cluster)
        return cluster[3].settings.values[RETENTION]

    assert among(9, scenario) == applied


def test_dead_brokers_leave_the_views_of_a_summary_and_keep_their_position():
    async def scenario(cluster):
        await settled(cluster)
        offset = cluster[4].image.metadata_offset
        cluster.kill(4)
        await let_pass(SETTLED_MS)
        answer = cluster.network.last_answers[3]
        lagging = [it[:2] for it in answer.all_positions() if it[1] < answer.metadata_offset]
        return sorted(each.broker_id for each in answer.all_views()), lagging == [(4, offset)]

    assert among(6, scenario) == ([0, 1, 2, 3, 5], True)


@pytest.mark.extended
def test_only_voters_get_a_list_of_all_brokers():
    async def scenario(cluster):
        await settled(cluster)
        cluster.voters[5] = cluster.voters[0]._replace(port=5)
        await let_pass(SETTLED_MS)
        return {key: len(each.views) for key, each in cluster.network.last_answers.items()}

    assert among(6, scenario) == {1: 6, 2: 6, 3: 0, 4: 0, 5: 6}
