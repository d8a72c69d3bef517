"""A new coordinator neither waits for a member that has left, nor fences one that has restarted."""

import random

import pytest

from ottla.coordinator.classic.group import AMENDED_BYTES_MAX
from ottla.coordinator.requests import DescribeClassicGroup
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    FencedInstanceIdError,
    RebalanceInProgressError,
    UnreleasedInstanceIdError,
)
from tests.coordinator.consumer_world import Client, ConsumerWorld, settle
from tests.coordinator.shell import Member, Shell, failure, stable, subscription


def member_ids(shell):
    return {each.member_id for each in shell.answered(DescribeClassicGroup(group_id="g")).members}


def join_together(*members):
    for member, token in [(member, member.ask_to_join()) for member in members]:
        member.has_joined(token)


# --- Classic groups ---


def test_group_rebalances_at_once_without_a_member_that_left_before_the_change():
    shell = Shell()
    staying, leaving = Member(shell), Member(shell)
    stable(staying, leaving)
    leaving.leave()

    shell.reload()
    shell.wait()

    with pytest.raises(RebalanceInProgressError):
        staying.heartbeat()
    assert len(staying.has_joined(staying.ask_to_join()).members) == 1


def test_static_leader_that_restarted_during_a_rebalance_is_not_fenced():
    shell = Shell()
    old, other = Member(shell, instance_id="s"), Member(shell)
    stable(old, other)
    new = Member(shell, instance_id="s", protocols={"range": subscription("t", "u")})
    join_together(new, other)

    shell.reload()

    assert failure(old.heartbeat) == FencedInstanceIdError.code
    stable(new, other)


def test_static_member_gets_its_id_only_when_that_is_committed():
    shell = Shell()
    member = Member(shell, instance_id="s")
    member.ask_to_join()

    (answer,) = shell.shard.tick(shell.now_ms).answers

    assert answer.after_commit


def test_members_that_leave_a_large_group_write_a_bounded_amount():
    shell = Shell()
    large = {"range": subscription("t") + bytes(AMENDED_BYTES_MAX // 100)}
    members = [Member(shell, protocols=large) for _ in range(30)]
    stable(*members)
    shell.log.clear()

    for member in members[1:]:
        member.leave()

    assert 0 < sum(len(value) for _, value, _ in shell.log) < 2 * AMENDED_BYTES_MAX


@pytest.mark.parametrize("seed", range(40))
def test_new_coordinator_has_the_present_ids_of_the_members_that_remain(seed):
    chance, shell = random.Random(seed), Shell()
    members = [Member(shell, instance_id=chance.choice([None, f"s{n}"])) for n in range(6)]
    stable(*members)
    for _ in range(chance.randint(1, 4)):
        member = members.pop(chance.randrange(len(members)))
        restarts = member.instance_id is not None and chance.random() < 0.7
        if not restarts or chance.random() < 0.5:
            member.leave()
        if restarts:
            changed = {"range": subscription(f"topic-{chance.random()}")}
            members.insert(0, Member(shell, instance_id=member.instance_id, protocols=changed))
            join_together(*members)

    shell.reload()
    shell.wait()

    assert member_ids(shell) == {member.member_id for member in members}


# --- Consumer groups ---


def static(world, member_id):
    return Client(world, member_id, "orders", group_instance_id="i")


@pytest.fixture
def world():
    return ConsumerWorld(orders=4)


def test_successor_of_a_member_whose_leave_was_lost_retries_and_takes_over(world):
    other, first = Client(world, "b", "orders").join(), static(world, "a").join()
    settle(world, other, first)
    world.read_log_anew()

    world.wait(2 * world.settings.consumer_heartbeat_interval_ms - 1)
    with pytest.raises(CoordinatorLoadInProgressError, match="retry"):
        static(world, "c").join()
    world.wait(1)

    assert static(world, "c").join().has == first.has


def test_member_that_reaches_the_new_coordinator_keeps_its_instance_id(world):
    first = static(world, "a").join()
    world.read_log_anew()
    settle(world, first)

    with pytest.raises(UnreleasedInstanceIdError):
        static(world, "c").join()


def test_static_member_may_repeat_a_join_whose_response_was_lost(world):
    static(world, "a").join()

    assert len(static(world, "a").join().has) == 4
