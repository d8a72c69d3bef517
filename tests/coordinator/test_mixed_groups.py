"""Members of both protocols share a group, which changes its type as they come and go."""

import random

import pytest

from ottla.coordinator.classic.consumer_protocol import read_subscription, write_assignment
from ottla.coordinator.requests import DescribeClassicGroup, DescribeConsumerGroup, FetchOffsets
from ottla.model.errors import GroupIdNotFoundError, InconsistentGroupProtocolError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from tests.coordinator.mixed_walk import (
    PARTITIONS,
    SESSION_MS,
    CooperativeConsumer,
    EagerConsumer,
    NewConsumer,
    settle,
    shell_for_both,
    subscription,
    type_of,
)
from tests.coordinator.shell import Member, failure, stable
from tests.coordinator.test_group_kinds import Consumer
from tests.support.seeds import seeds

ALL = write_assignment({"t": range(PARTITIONS)})


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(25, quick=10))
def test_each_partition_has_one_owner_who_can_commit_during_random_deploys(seed):
    draw = random.Random(seed)
    shell = shell_for_both(consumer_assignment_interval_ms=draw.choice((0, 1_000)))
    classic = draw.choice((EagerConsumer, CooperativeConsumer, CooperativeConsumer))
    consumers = [classic(shell)]
    for turn in range(400):
        kind = NewConsumer if turn // 50 % 2 and draw.random() < 0.7 else classic
        event = draw.randrange(40)
        if event < 3 and len(consumers) < 4:
            consumers.append(kind(shell, draw.choice((None, None, f"instance-{turn}"))))
        elif event < 6 and len(consumers) > 1:
            stopped = consumers.pop(0)
            if isinstance(stopped, classic) and stopped.instance_id and event == 3:
                stopped.die()
                consumers.append(kind(shell, stopped.instance_id))
            else:
                stopped.leave()
        elif event == 6:
            shell.reload()
        for consumer in draw.sample(consumers, len(consumers)):
            if draw.random() < 0.7:
                consumer.step(loses_answer=draw.random() < 0.05)
            owned = [number for each in consumers for number in each.owned]
            assert len(owned) == len(set(owned))
            if consumer.owned and consumer.can_commit:
                consumer.commit()
        shell.wait(draw.randrange(500))

    settle(shell, *consumers, rounds=120)
    has_new = any(isinstance(each, NewConsumer) for each in consumers)
    assert type_of(shell) == ("consumer" if has_new else "classic")


def classic_group(shell, assignment=ALL, **fields):
    member = Member(shell, **{"protocols": {"range": subscription()}, **fields})
    token = member.ask_to_join()
    shell.wait()
    member.has_joined(token)
    shell.answer(member.ask_to_sync({member.member_id: assignment}))
    return member


def mixed_group(**settings):
    shell = shell_for_both(**settings)
    old, new = CooperativeConsumer(shell), NewConsumer(shell)
    settle(shell, old)
    settle(shell, old, new)
    return shell, old, new


def joined(shell, **fields):
    """Return a classic member of a consumer group, which has joined and not synced."""
    member = Member(shell, **{"protocols": {"sticky": subscription()}, **fields})
    member.has_joined(member.ask_to_join())
    return member


def member_ids(shell):
    return {one.member_id for one in shell.answered(DescribeConsumerGroup(group_id="g")).members}


# --- Conversion ---


def test_partition_that_a_cooperative_member_is_revoking_is_not_free_after_the_conversion():
    shell = shell_for_both()
    classic_group(shell, b"", protocols={"sticky": subscription(range(PARTITIONS))})

    assert Consumer(shell).heartbeat().assignment == {}


def test_new_member_does_not_own_the_partitions_that_it_claims():
    shell = shell_for_both()
    classic_group(shell, b"", protocols={"sticky": subscription()}, instance_id="i")
    Member(shell, protocols={"sticky": subscription(range(PARTITIONS))}).ask_to_join()

    assert Consumer(shell).heartbeat().assignment


def test_group_that_gives_a_partition_to_two_members_is_not_converted():
    shell = shell_for_both()
    members = [Member(shell), Member(shell)]
    stable(*members)
    for member, token in [(one, one.ask_to_join()) for one in members]:
        member.has_joined(token)
    members[0].ask_to_sync({one.member_id: ALL for one in members})

    with pytest.raises(GroupIdNotFoundError, match="several members"):
        Consumer(shell).heartbeat()


def test_converted_member_is_removed_if_it_stays_silent():
    shell = shell_for_both()
    classic_group(shell, session_timeout_ms=SESSION_MS // 2)
    Consumer(shell).heartbeat()
    shell.wait(SESSION_MS // 2)

    assert member_ids(shell) == {"m"}


def test_converted_member_syncs_with_the_protocol_that_its_group_had_chosen():
    shell = shell_for_both()
    member = classic_group(shell)
    Consumer(shell).heartbeat()

    assert shell.answer(member.ask_to_sync(protocol_name="sticky")).protocol_name == "sticky"


def test_partitions_that_do_not_exist_are_dropped_in_the_conversion():
    shell = shell_for_both()
    member = classic_group(shell, write_assignment({"t": [-1, 0, PARTITIONS], "gone": [0]}))
    Consumer(shell).heartbeat()

    assert shell.answer(member.ask_to_sync()).assignment == write_assignment({"t": [0]})


def test_member_that_waits_for_a_rebalance_joins_the_converted_group():
    shell = shell_for_both()
    classic_group(shell)
    token = Member(shell, protocols={"range": subscription()}).ask_to_join()
    Consumer(shell).heartbeat()

    assert shell.answer(token).member_id in member_ids(shell)


def test_rejected_heartbeat_does_not_convert_the_group():
    shell = shell_for_both(consumer_group_size_max=1)
    member = classic_group(shell)

    assert failure(Consumer(shell).heartbeat) == 81
    shell.reload()
    member.heartbeat()
    assert type_of(shell) == "classic"


@pytest.mark.parametrize(
    ("of_cluster", "of_member", "reason"),
    [
        ({"migration_policy": "disabled"}, {}, "policy is disabled"),
        ({}, {"protocol_type": "connect"}, "protocol type 'connect'"),
        ({}, {"protocols": {"stream": subscription(user_data=b"tasks")}}, "assignor 'stream'"),
        ({}, {"protocols": {"range": b"\0"}}, "malformed"),
    ],
)
def test_members_that_cannot_share_a_group_are_rejected_with_the_reason(
    of_cluster, of_member, reason
):
    shell = shell_for_both(**of_cluster)
    member = classic_group(shell, **of_member)
    with pytest.raises(GroupIdNotFoundError, match=reason):
        Consumer(shell).heartbeat()

    member.leave()
    Consumer(shell).heartbeat()
    with pytest.raises(InconsistentGroupProtocolError, match=reason):
        joined(shell, **of_member)


@pytest.mark.parametrize(
    "assignment", [b"\0\0\1", ALL[:-4] + b"\0\0\0\1x"], ids=["malformed", "user data"]
)
def test_group_with_a_custom_assignment_is_not_converted(assignment):
    shell = shell_for_both()
    classic_group(shell, assignment, protocols={"custom": subscription()})

    assert failure(Consumer(shell).heartbeat) == 69


def test_policy_downgrade_keeps_a_classic_group_classic():
    shell = shell_for_both(migration_policy="downgrade")
    classic_group(shell)

    assert failure(Consumer(shell).heartbeat) == 69


@pytest.mark.parametrize(
    ("policy", "then"), [("bidirectional", "classic"), ("upgrade", "consumer")]
)
def test_classic_members_carry_on_after_the_last_other_member(policy, then):
    shell, old, new = mixed_group(migration_policy=policy)
    new.leave()
    settle(shell, old)
    shell.reload()

    assert type_of(shell) == then


def left_to_classic_members(count, **settings):
    """Return a group whose classic members have rejoined after the other one left."""
    shell = shell_for_both(**settings)
    new = Consumer(shell)
    new.heartbeat()
    members = [joined(shell) for _ in range(count)]
    new.leave()
    for member in members:
        member.has_joined(member.ask_to_join())
    return shell, members, new


def converted_back():
    shell, (member,), new = left_to_classic_members(1)
    shell.answer(member.ask_to_sync())
    return shell, member, new


@pytest.mark.parametrize(("size_max", "then"), [(2, "classic"), (1, "consumer")])
def test_group_is_converted_back_once_all_have_synced_if_it_is_not_too_large(size_max, then):
    shell, members, _ = left_to_classic_members(2, group_size_max=size_max)
    for member in members:  # The first gets what the second has released.
        member.has_joined(member.ask_to_join())
    members[0].ask_to_sync()
    assert type_of(shell) == "consumer"

    members[1].ask_to_sync()
    assert type_of(shell) == then


def test_group_that_is_classic_again_elects_a_leader_also_with_a_new_coordinator():
    shell, member, _ = converted_back()
    shell.reload()

    assert failure(member.heartbeat) == 27
    assert member.has_joined(member.ask_to_join()).leader == member.member_id


def test_removed_member_is_told_to_rejoin_a_group_that_is_classic_again():
    _, _, new = converted_back()

    assert failure(lambda: new.heartbeat(member_epoch=1)) == 25


def test_conversion_that_is_cut_short_in_the_log_leaves_the_classic_group():
    shell = shell_for_both()
    member = classic_group(shell)
    length = len(shell.log)
    Consumer(shell).heartbeat()
    del shell.log[length + 2 :]
    shell.reload()

    member.heartbeat()
    member.leave()
    shell.reload()
    assert type_of(shell) == "classic"


# --- Classic members of a consumer group ---


def test_silent_classic_member_is_removed_after_its_own_session_timeout():
    shell, old, new = mixed_group()
    member = joined(shell, session_timeout_ms=SESSION_MS // 2)
    shell.reload()
    shell.wait(SESSION_MS // 2)

    assert member_ids(shell) == {old.member_id, new.member_id}
    assert failure(lambda: member.has_joined(member.ask_to_join())) == 25


@pytest.mark.parametrize("syncs", [False, True])
def test_classic_member_that_does_not_sync_or_rejoin_is_removed_despite_its_heartbeats(syncs):
    shell, _, _ = mixed_group()
    member = joined(shell, rebalance_timeout_ms=3_000)
    if syncs:
        shell.answer(member.ask_to_sync())
        shell.wait(4_000)
        Consumer(shell).heartbeat()
    for _ in range(3):
        assert failure(member.heartbeat) == (27 if syncs else 0)
        shell.wait(1_000)

    assert failure(member.heartbeat) == 25


def test_classic_member_that_rejoins_without_revoking_is_removed():
    shell = shell_for_both()
    owning = {"sticky": subscription(range(PARTITIONS))}
    member = classic_group(shell, protocols=owning, rebalance_timeout_ms=3_000)
    Consumer(shell).heartbeat()
    for _ in range(3):
        member.has_joined(member.ask_to_join())
        shell.answer(member.ask_to_sync())
        assert failure(member.heartbeat) == 27
        shell.wait(1_000)

    assert failure(member.heartbeat) == 25


def test_id_that_was_given_to_a_classic_member_is_not_valid_after_it_has_left():
    shell, _, _ = mixed_group()
    member = Member(shell, protocols={"sticky": subscription()})
    member.learn_id()
    member.has_joined(member.ask_to_join())
    member.leave()

    assert failure(lambda: member.has_joined(member.ask_to_join())) == 25


def test_classic_members_can_rejoin_after_the_policy_was_disabled():
    shell, old, new = mixed_group()
    shell.settings = replace(shell.settings, migration_policy="disabled")
    shell.reload()

    settle(shell, old, new, NewConsumer(shell))


def test_classic_member_in_another_generation_is_fenced():
    shell, _, _ = mixed_group()
    member = joined(shell)
    member.commit("t", 1, understands_stale_epochs=False)
    member.generation_id -= 1

    assert failure(member.heartbeat) == 22
    assert failure(lambda: shell.answer(member.ask_to_sync())) == 22
    assert failure(lambda: member.commit("t", 2)) == 22


def test_static_classic_member_is_fenced_by_its_successor_of_the_other_protocol():
    shell = shell_for_both()
    member = classic_group(shell, instance_id="i")

    (partitions,) = Consumer(shell).heartbeat(group_instance_id="i").assignment.values()

    assert partitions == list(range(PARTITIONS))
    assert failure(member.heartbeat) == 82


def test_heartbeat_of_the_other_protocol_cannot_speak_for_a_classic_member():
    shell, old, _ = mixed_group()
    other = Consumer(shell, old.member_id)
    other.epoch = old.epoch

    assert failure(lambda: other.heartbeat(client_id="old", client_host="/h")) == 25


def test_classic_members_need_an_assignor_in_common():
    shell, _, _ = mixed_group()

    assert failure(lambda: joined(shell, protocols={"range": subscription()})) == 23


def test_full_group_rejects_a_classic_member():
    shell, _, _ = mixed_group(consumer_group_size_max=2)

    assert failure(lambda: joined(shell)) == 81


def test_range_assignor_stays_in_use_while_a_classic_member_prefers_it():
    shell = shell_for_both()
    classic_group(shell)
    Consumer(shell).heartbeat()

    assert shell.answered(DescribeConsumerGroup(group_id="g")).assignor == "range"


def test_classic_member_that_finds_a_new_topic_by_its_pattern_starts_at_the_first_record():
    shell, _, _ = mixed_group()
    shell.make_topics(t=PARTITIONS, u=1)
    request = FetchOffsets(group_id="g", partitions=[TopicPartition("u", 0)])

    assert [one.offset for one in shell.answered(request)] == [0]


def test_both_descriptions_have_all_members():
    shell, old, new = mixed_group()
    as_consumer = shell.answered(DescribeConsumerGroup(group_id="g"))
    as_classic = shell.answered(DescribeClassicGroup(group_id="g"))

    assert {one.member_id: one.is_classic for one in as_consumer.members} == {
        old.member_id: True,
        new.member_id: False,
    }
    assert as_classic.state == "Stable"
    assert {one.member_id: one.assignment for one in as_classic.members} == {
        one.member_id: write_assignment({"t": one.owned}) for one in (old, new)
    }


@pytest.mark.extended
def test_subscription_without_the_fields_of_its_version_is_read():
    assert read_subscription(b"\0\1\0\0\0\1\0\1t\xff\xff\xff\xff").topics == ["t"]
