"""Nothing waits for a demoted broker, except where too few others could keep the records."""

import pytest

from ottla.controller.leaders import imbalanced
from ottla.controller.move_goals import accepted_goal
from ottla.controller.move_watch import why_not_copying
from ottla.controller.rebalancing import plan_moves
from ottla.controller.requests import NewTopic
from ottla.model.demotion import DemotionCause
from ottla.model.moves import MoveGoal, MoveGoalKind
from tests.controller.metadata import Metadata, brokers


def create(metadata, name, *replicas, minimum=1):
    configs = {"min.insync.replicas": str(minimum)}
    topic = NewTopic(name=name, assignments=((0, brokers(*replicas)),), configs=configs)
    (created,) = metadata.create_all(topic)
    assert created.error is None


def cluster(*replicas, minimum=1, **options):
    metadata = Metadata(**options)
    for broker in (1, 2, 3):
        metadata.start(broker, incarnation=broker)
    create(metadata, "web", *replicas or (1, 2, 3), minimum=minimum)
    return metadata


def state_of(metadata, name="web"):
    partition = metadata.partition(name)
    return partition.leader, set(partition.in_sync_replicas)


@pytest.mark.parametrize(("demoted", "after"), [(1, (2, {2, 3})), (2, (1, {1, 3}))])
def test_a_demoted_broker_neither_leads_nor_is_in_sync(demoted, after):
    metadata = cluster()
    metadata.demote(demoted)
    assert state_of(metadata) == after


@pytest.mark.parametrize(
    ("replicas", "minimum", "after"),
    [((1, 2), 1, (2, {1, 2})), ((1, 2, 3), 3, (2, {1, 2, 3})), ((1,), 1, (1, {1}))],
)
def test_a_demotion_leaves_two_in_sync_and_the_minimum(replicas, minimum, after):
    metadata = cluster(*replicas, minimum=minimum)
    metadata.demote(1)
    assert state_of(metadata) == after


def test_a_demotion_leaves_two_in_sync_while_a_single_replica_gets_more():
    metadata = cluster(2)
    metadata.reassign("web", 1, 2, 3)
    metadata.propose("web", 1, 2)
    metadata.demote(2)
    assert state_of(metadata) == (1, {1, 2})


def test_a_demoted_broker_is_not_kept_in_sync_at_its_leaders_request():
    metadata = cluster()
    metadata.demote(3)
    metadata.propose("web", 1, 2, 3)
    assert state_of(metadata) == (1, {1, 2})


def rejoined():
    metadata = cluster()
    metadata.demote(3)
    metadata.fence(2)
    metadata.propose("web", 1, 3)
    return metadata


def test_a_demoted_broker_rejoins_when_another_is_lost():
    assert state_of(rejoined()) == (1, {1, 3})


def test_a_demoted_broker_leaves_again_when_the_other_has_returned():
    metadata = rejoined()
    metadata.unfence(2)
    metadata.propose("web", 1, 2, 3)
    assert state_of(metadata) == (1, {1, 2})


@pytest.mark.parametrize("how", ["fence", "begin_shutdown"])
def test_a_demoted_broker_leads_when_no_other_can(how):
    metadata = rejoined()
    getattr(metadata, how)(1)
    assert metadata.partition("web").leader == 3


def test_a_demoted_leader_gives_way_to_the_first_healthy_replica_in_sync():
    metadata = rejoined()
    metadata.fence(1)
    metadata.unfence(2)
    metadata.propose("web", 2, 3)
    assert state_of(metadata) == (2, {2, 3})


def test_a_demoted_broker_is_not_elected_as_the_preferred_leader():
    metadata = cluster(1, 2)
    metadata.demote(1)
    assert imbalanced(metadata.machine.state) == ()
    assert metadata.elect_leader("web") == "PREFERRED_LEADER_NOT_AVAILABLE"


def test_a_reinstated_broker_takes_over_from_one_that_is_still_demoted():
    metadata = cluster(1, 2)
    metadata.demote(2)
    metadata.demote(1)
    metadata.reinstate(2)
    assert state_of(metadata) == (2, {1, 2})


def test_a_reinstated_broker_leads_only_after_it_has_joined():
    metadata = cluster()
    metadata.demote(1)
    metadata.reinstate(1)
    before = imbalanced(metadata.machine.state)
    metadata.propose("web", 1, 2, 3)
    assert (len(before), len(imbalanced(metadata.machine.state))) == (0, 1)


@pytest.mark.parametrize(
    ("replicas", "state"), [((1, 2, 3), (2, {2, 3})), ((1, 2), (2, {1, 2})), ((1,), (1, {1}))]
)
def test_a_new_partition_does_without_a_demoted_broker_if_it_can(replicas, state):
    metadata = cluster()
    metadata.demote(1)
    create(metadata, "new", *replicas)
    assert state_of(metadata, "new") == state


def test_a_demotion_survives_fencing_and_a_restart():
    metadata = cluster()
    metadata.demote(1)
    metadata.fence(1)
    metadata.start(1, incarnation=9)
    assert metadata.broker(1).demotion.reason == "slow"


def test_only_an_operator_ends_or_replaces_an_operators_demotion():
    metadata = cluster()
    metadata.demote(1, DemotionCause.OPERATOR)
    metadata.demote(1, DemotionCause.LINK)
    metadata.reinstate(1, is_automatic=True)
    kept = metadata.broker(1).demotion.cause
    metadata.reinstate(1)
    assert (kept, metadata.broker(1).demotion) == (DemotionCause.OPERATOR, None)


def test_a_drain_waits_for_a_demoted_broker_that_it_needs():
    metadata = cluster(1, 2)
    metadata.demote(3)
    image = metadata.machine.image
    goal = accepted_goal(image, MoveGoal(MoveGoalKind.DRAIN, brokers=(1,)))

    (move,) = plan_moves(image, {goal: ()}, {})[goal]

    assert why_not_copying(image, move) == "broker 3 is demoted"
