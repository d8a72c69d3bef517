"""Through their heartbeats, brokers get the cluster's time and settings, whoever is controller."""

import random

import pytest

from ottla.cluster.quorum.agreement.exchange import ROUND_TRIP_MAX_MS
from ottla.cluster.quorum.agreement.settings import ConfirmedSettings
from ottla.cluster.quorum.controller.broker_sessions import SessionAnswer
from ottla.common.config.brokers.keeping import UNCLEAN_ELECTIONS
from ottla.model.confirmation import Confirmation
from ottla.model.replacing import replace
from simulation.loop import let_pass
from tests.cluster.quorum.controller.controllers import JUMP_DELAY_MS, VirtualClock, with_cluster
from tests.support.events import events  # noqa: F401

HOUR_MS = 3_600_000
YEAR_MS = 365 * 24 * HOUR_MS
SETTLED_MS = 4_000
CONTROLLER = 0


def error_ms(time_ms):
    """Return how far a time is from the true one, ignoring the network's few milliseconds."""
    return round(time_ms - VirtualClock().wall_ms(), -2)


async def started(cluster, wrong=None, by_ms=0):
    if wrong is not None:
        cluster[wrong].clock.wall_set_by_ms = by_ms
    await cluster.start(leader=CONTROLLER)
    await let_pass(100)


async def set_clocks(cluster, brokers, by_ms):
    for broker in brokers:
        cluster[broker].clock.wall_set_by_ms = by_ms
    await let_pass(SETTLED_MS)


@pytest.mark.parametrize("by_ms", [YEAR_MS, -YEAR_MS])
@pytest.mark.parametrize("wrong", [CONTROLLER, 1])
def test_a_broker_that_starts_with_a_wrong_clock_gets_the_true_time(wrong, by_ms):
    async def scenario(cluster):
        await started(cluster, wrong, by_ms)
        return [error_ms(node.cluster_clock.expiry_ms()) for node in cluster.nodes.values()]

    assert with_cluster(scenario) == [0, 0, 0]


@pytest.mark.parametrize("by_ms", [YEAR_MS, 3_000, -3_000])
@pytest.mark.parametrize("wrong", [CONTROLLER, 1])
def test_a_jump_of_one_clock_is_never_seen(wrong, by_ms):
    async def scenario(cluster):
        await started(cluster)
        cluster[wrong].clock.wall_set_by_ms = by_ms
        errors = set()
        for _ in range(100):
            errors |= {error_ms(node.cluster_clock.wall_ms()) for node in cluster.nodes.values()}
            await let_pass(50)
        return errors

    assert with_cluster(scenario) == {0}


def test_clocks_that_are_wrong_in_turn_never_change_the_time():
    async def scenario(cluster):
        await started(cluster)
        errors = set()
        for turn in range(12):
            for number, node in cluster.nodes.items():
                node.clock.wall_set_by_ms = YEAR_MS * (number == turn % 3)
            for _ in range(47):
                await let_pass(50)
                errors |= {
                    error_ms(each.cluster_clock.wall_ms()) for each in cluster.nodes.values()
                }
        return errors

    assert with_cluster(scenario) == {0}


def test_the_last_view_of_a_dead_broker_joins_no_majority():
    async def scenario(cluster):
        await started(cluster, 2, YEAR_MS)
        cluster.kill(2)
        await set_clocks(cluster, [1], YEAR_MS)
        return error_ms(cluster[1].cluster_clock.wall_ms())

    assert with_cluster(scenario) == 0


@pytest.mark.extended
def test_the_confirmed_time_runs_on_while_all_peers_are_down():
    async def scenario(cluster):
        await started(cluster)
        cluster.kill(0)
        cluster.kill(2)
        await set_clocks(cluster, [1], -YEAR_MS)
        await let_pass(60_000)
        return error_ms(cluster[1].cluster_clock.expiry_ms())

    assert with_cluster(scenario) == 0


def test_a_new_controller_with_another_monotonic_clock_changes_no_time():
    async def scenario(cluster):
        cluster[1].clock.ahead_ms, cluster[1].clock.wall_set_by_ms = HOUR_MS, -HOUR_MS
        await started(cluster)
        cluster.elect(1, term=2)
        await set_clocks(cluster, [2], YEAR_MS)
        return error_ms(cluster[2].cluster_clock.wall_ms())

    assert with_cluster(scenario) == 0


def test_slow_responses_confirm_nothing():
    async def scenario(cluster):
        cluster.network.response_delay_ms = ROUND_TRIP_MAX_MS + 100
        await started(cluster)
        await let_pass(SETTLED_MS)
        return cluster[1].cluster_clock.confirmed_ms()

    assert with_cluster(scenario) == 0


def test_a_broker_whose_peers_have_not_started_deletes_nothing_and_rejects_no_timestamp():
    async def scenario(cluster):
        cluster.elect(CONTROLLER, term=1)
        await cluster[CONTROLLER].join()
        await let_pass(SETTLED_MS)
        clock = cluster[CONTROLLER].cluster_clock
        return clock.expiry_ms(), clock.postpones_expiry, clock.possible_times_ms()

    assert with_cluster(scenario) == (0, True, ())


def test_a_timestamp_is_judged_by_the_confirmed_time_and_then_by_the_machines():
    async def scenario(cluster):
        await started(cluster, 1, -YEAR_MS)
        return [error_ms(each) for each in cluster[1].cluster_clock.possible_times_ms()]

    assert with_cluster(scenario) == [0, -YEAR_MS]


def test_brokers_that_wake_up_together_follow_their_clocks():
    async def scenario(cluster):
        await started(cluster)
        await set_clocks(cluster, range(3), 10 * HOUR_MS)
        return [error_ms(node.cluster_clock.expiry_ms()) for node in cluster.nodes.values()]

    assert with_cluster(scenario) == [10 * HOUR_MS] * 3


@pytest.mark.extended
@pytest.mark.parametrize("brokers", [1, 3])
def test_after_a_jump_of_all_clocks_deliveries_follow_at_once_and_deletions_later(brokers):
    async def scenario(cluster):
        await started(cluster)
        await set_clocks(cluster, range(brokers), YEAR_MS)
        clock = cluster[0].cluster_clock
        seen = [error_ms(clock.confirmed_ms()), error_ms(clock.expiry_ms())]
        await let_pass(JUMP_DELAY_MS)
        return [*seen, error_ms(clock.expiry_ms())]

    assert with_cluster(scenario, brokers=brokers) == [YEAR_MS, 0, YEAR_MS]


@pytest.mark.parametrize(
    ("brokers", "logged"),
    [
        (3, ["clock.wrong", "clock.corrected"]),
        (1, ["clock.deletions_postponed", "clock.deletions_resumed"]),
    ],
)
def test_a_jump_and_its_correction_are_each_logged_once(brokers, logged, events):  # noqa: F811
    async def scenario(cluster):
        await started(cluster)
        await set_clocks(cluster, [0], YEAR_MS)
        await set_clocks(cluster, [0], 0)

    with_cluster(scenario, brokers=brokers)
    assert [len(events(name)) for name in logged] == [1, 1]


async def two_started(cluster, by_ms):
    cluster[1].clock.wall_set_by_ms = by_ms
    cluster.elect(CONTROLLER, term=1)
    for number in (0, 1):
        await cluster[number].join()
    await let_pass(SETTLED_MS)


@pytest.mark.parametrize("by_ms", [-YEAR_MS, -3_000, 3_000, YEAR_MS])
def test_two_brokers_of_three_delete_by_the_earlier_clock_and_stamp_by_the_later(by_ms):
    async def scenario(cluster):
        await two_started(cluster, by_ms)
        clocks = cluster[0].cluster_clock, cluster[1].cluster_clock
        return {(error_ms(each.expiry_ms()), error_ms(each.wall_ms())) for each in clocks}

    assert with_cluster(scenario) == {(min(0, by_ms), max(0, by_ms))}


def test_a_doubt_is_logged_and_reported_until_the_third_broker_starts(events):  # noqa: F811
    async def scenario(cluster):
        await two_started(cluster, -YEAR_MS)
        seen = [rounded(cluster[1].views.confirmation())]
        await cluster[2].join()
        await let_pass(SETTLED_MS)
        return [*seen, rounded(cluster[1].views.confirmation())]

    assert with_cluster(scenario) == [
        Confirmation(is_confirmed=False),
        Confirmation(clock_ahead_ms=-YEAR_MS),
    ]
    assert events("clock.in_doubt")


def test_a_clock_that_hovers_around_the_precision_does_not_move_the_time_to_and_fro():
    async def scenario(cluster):
        await started(cluster)
        errors = []
        for by_ms in (900, 1_200, 900, 1_200, 300):
            await set_clocks(cluster, [1], by_ms)
            errors.append(error_ms(cluster[1].cluster_clock.wall_ms()))
        return errors

    assert with_cluster(scenario) == [900, 0, 0, 0, 300]


def configure(cluster, key, *values):
    for node, value in zip(cluster.nodes.values(), values, strict=True):
        node.settings = ConfirmedSettings({**node.settings.own, **({key: value} if value else {})})


@pytest.mark.parametrize(
    ("values", "applied"),
    [(["1", None, None], "604800000"), ([None, "1", None], "604800000"), (["1", "1", "1"], "1")],
)
def test_brokers_delete_by_the_retention_that_most_of_them_have(values, applied):
    async def scenario(cluster):
        configure(cluster, "log.retention.ms", *values)
        await started(cluster)
        await let_pass(SETTLED_MS)
        return {node.settings.values["log.retention.ms"] for node in cluster.nodes.values()}

    assert with_cluster(scenario) == {applied}


def test_one_broker_cannot_shorten_the_delay_after_a_jump():
    async def scenario(cluster):
        configure(cluster, "clock.jump.delay.ms", "0", None, None)
        await started(cluster)
        await set_clocks(cluster, range(3), YEAR_MS)
        return error_ms(cluster[0].cluster_clock.expiry_ms())

    assert with_cluster(scenario) == 0


def test_confirmed_settings_stay_while_a_peer_that_confirmed_them_is_down():
    async def scenario(cluster):
        configure(cluster, "log.retention.ms", "1", None, "1")
        await started(cluster)
        await let_pass(SETTLED_MS)
        cluster.kill(2)
        await let_pass(SETTLED_MS)
        return cluster[0].settings.number("log.retention.ms")

    assert with_cluster(scenario) == 1


def test_settings_keep_everything_until_a_peer_is_heard():
    async def scenario(cluster):
        configure(cluster, UNCLEAN_ELECTIONS, "true", "true", "true")
        cluster.elect(CONTROLLER, term=1)
        settings, seen = cluster[CONTROLLER].settings, []
        for node in (cluster[0], cluster[1]):
            await node.join()
            await let_pass(SETTLED_MS)
            seen += [
                settings.values["log.retention.ms"],
                settings.for_controller[UNCLEAN_ELECTIONS],
            ]
        return seen

    assert with_cluster(scenario) == ["-1", "false", "604800000", "true"]


def rounded(confirmation):
    return replace(
        confirmation,
        clock_ahead_ms=round(confirmation.clock_ahead_ms, -2),
        jumped_by_ms=round(confirmation.jumped_by_ms, -2),
    )


@pytest.mark.parametrize("seed", range(4))
def test_every_broker_uses_the_time_that_a_majority_has_passed(seed):
    chance = random.Random(seed)
    errors_ms = [0, 3_000, chance.choice([-9_000, 9_000, HOUR_MS, -YEAR_MS])]
    chance.shuffle(errors_ms)
    median_ms = sorted(errors_ms)[1]

    async def scenario(cluster):
        for node, its_error_ms in zip(cluster.nodes.values(), errors_ms, strict=True):
            node.clock.ahead_ms = chance.randrange(YEAR_MS)  # Machines are started at any time.
            node.clock.wall_set_by_ms = its_error_ms - node.clock.ahead_ms
        assert [error_ms(n.cluster_clock.wall_ms()) for n in cluster.nodes.values()] == errors_ms
        await started(cluster)
        await let_pass(SETTLED_MS)
        return [
            (error_ms(node.cluster_clock.expiry_ms()), rounded(node.views.confirmation()))
            for node in cluster.nodes.values()
        ]

    assert with_cluster(scenario) == [
        (median_ms, Confirmation(clock_ahead_ms=each - median_ms)) for each in errors_ms
    ]


def test_a_broker_reports_a_postponed_jump_and_the_settings_that_it_does_not_use():
    async def scenario(cluster):
        configure(cluster, "log.retention.ms", "1", None, None)
        await started(cluster)
        await set_clocks(cluster, range(3), YEAR_MS)
        return rounded(cluster[0].views.confirmation())

    confirmation = with_cluster(scenario)

    assert (confirmation.jumped_by_ms, confirmation.replaced_settings) == (
        YEAR_MS,
        {"log.retention.ms": "604800000"},
    )
    assert JUMP_DELAY_MS - SETTLED_MS < confirmation.postponed_ms <= JUMP_DELAY_MS


def test_a_broker_reports_no_clock_once_its_responses_are_slow():
    async def scenario(cluster):
        await started(cluster)
        slow = SessionAnswer(1, 0, fenced=False)
        sent_ms = cluster[1].clock.now_ms() - ROUND_TRIP_MAX_MS - 1
        cluster[1].views.answered(slow, sent_ms=sent_ms)
        return cluster[1].views.view(None).clock_ms

    assert with_cluster(scenario) is None
