"""The stored state of a share group fences stale writers, and survives any form of its log."""

import random
from uuid import UUID

import pytest

from ottla.coordinator.requests import DeleteGroup, ListGroups
from ottla.coordinator.share.partition_state import STORED_RANGES_MAX, UPDATE_SLOTS_MAX
from ottla.coordinator.share.requests import DeleteShareOffsets, DescribeShareOffsets
from ottla.model import errors
from ottla.model.ids import TopicPartition
from ottla.model.limits import GROUP_BATCH_BYTES_MAX
from ottla.model.replacing import replace
from ottla.model.share_state import RecordState, SharePartitionId, StoredRange
from tests.coordinator.share_shell import JOBS, ShareShell

AVAILABLE, ACQUIRED, ACKNOWLEDGED, ARCHIVING, ARCHIVED = RecordState


@pytest.fixture
def shell():
    shell = ShareShell()
    shell.reset(0)
    return shell


def done(first, end=None):
    return StoredRange(first, end or first + 1, ACKNOWLEDGED)


def scattered(count):
    return [done(2 * number + 1) for number in range(count)]


def test_next_leader_reads_what_the_last_one_wrote(shell):
    ranges = [StoredRange(5, 7, AVAILABLE, 2, 99), StoredRange(8, 9, ARCHIVING, 5, 0, "why")]
    shell.write(shell.read(), 0, 5, *ranges, dead=3)
    shell.reload()

    state = shell.read(1)

    assert (state.start_offset, state.ranges, state.dead_records) == (5, ranges, 3)


@pytest.mark.parametrize(
    ("history", "start_offset", "ranges"),
    [
        ([(0, 0), (2, 10), (5, 30)], 20, [done(22, 28)]),
        ([(0, 0), (2, 10), (5, 25)], 20, [done(22, 25)]),
        ([(0, 0), (2, 10), (3, 15), (5, 90)], 15, []),
        ([(0, 0), (5, 90)], 10, []),
        ([(5, 0)], 0, []),
        ([(4, 40), (5, 90)], 20, [done(22, 28)]),
        ([], 20, [done(22, 28)]),
    ],
    ids=["clean", "in a range", "regrown", "other branch", "empty log", "deleted", "0.3.0"],
)
def test_read_discards_progress_from_where_the_log_differs(shell, history, start_offset, ranges):
    state = shell.read(2, history=[(0, 0), (2, 10)])
    shell.write(state, 0, 20, done(22, 28), leader_epoch=2)
    shell.reload()

    shell.read(5, history=history)
    shell.reload()

    state = shell.read(5, history=history)
    assert (state.start_offset, list(state.ranges)) == (start_offset, ranges)


def test_offset_of_a_reset_belongs_to_the_leader_epoch_of_its_time(shell):
    shell.read(0, history=[(0, 0)])
    topic = shell.image.topics["jobs"]
    partitions = [replace(each, leader_epoch=3) for each in topic.partitions]
    shell.change_image(topics={"jobs": replace(topic, partitions=partitions)})

    shell.reset(50)

    assert shell.read(4, history=[(0, 0), (3, 10), (4, 40)]).start_offset == 40


def test_progress_of_a_leader_that_sent_no_history_belongs_to_its_epoch(shell):
    shell.read(0, history=[(0, 0)])
    shell.write(shell.read(3), 0, 50, leader_epoch=3)

    assert shell.read(4, history=[(0, 0), (3, 10), (4, 40)]).start_offset == 40


def test_partition_without_progress_has_no_start_offset(shell):
    assert shell.read(partition=SharePartitionId(shell.topic_id(), 1)).start_offset == -1
    assert shell.starts() == {JOBS: 0}


def test_read_fences_earlier_leaders_also_at_the_next_coordinator(shell):
    old = shell.read(1)
    shell.read(2)
    shell.reload()

    assert isinstance(shell.write(old, 0, 9, leader_epoch=1), errors.FencedLeaderEpochError)
    assert isinstance(shell.read(1), errors.FencedLeaderEpochError)


def test_read_fences_earlier_writes_of_the_same_leader(shell):
    old = shell.read()
    shell.read()

    assert isinstance(shell.write(old, 5, 9), errors.FencedStateEpochError)


@pytest.mark.parametrize("number", [4, 5])
def test_late_or_repeated_read_does_not_fence_the_state_in_use(shell, number):
    state = shell.read(number=5)
    shell.reload()

    shell.read(number=number)

    assert shell.write(state, 0, 9) is None


@pytest.mark.parametrize("sequence", [0, 1])
def test_late_or_repeated_write_changes_nothing(shell, sequence):
    state = shell.read()
    shell.write(state, 1, 0, done(3))
    shell.reload()

    assert shell.write(state, sequence, 0, StoredRange(3, 4, AVAILABLE, 1)) is None
    assert shell.read().ranges == [done(3)]


def test_empty_write_checks_the_epochs_without_an_append(shell):
    state = shell.read()
    written = len(shell.log)
    assert (shell.write(state, 0, 0), len(shell.log)) == (None, written)

    shell.reset(0)

    assert isinstance(shell.write(state, 1, 0), errors.FencedStateEpochError)


def test_reset_discards_ranges_and_the_count_of_dead_records(shell):
    shell.write(shell.read(), 0, 5, done(7), dead=2)

    shell.reset(6)

    state = shell.read()
    assert (state.start_offset, state.ranges, state.dead_records) == (6, (), 0)


@pytest.mark.parametrize(
    "deletion", [DeleteGroup(group_id="g"), DeleteShareOffsets(group_id="g", topics=["jobs"])]
)
def test_state_epoch_is_not_reused_after_a_deletion(shell, deletion):
    old = shell.read()
    shell.answered(deletion)
    shell.log = [(each.key, each.value, 0) for each in shell.shard.live_records()]
    shell.reload()
    shell.reset(0)

    assert shell.read().state_epoch > old.state_epoch
    assert isinstance(shell.write(old, 0, 9), errors.FencedStateEpochError)


def test_deleted_group_leaves_only_the_epoch_in_the_log(shell):
    state = shell.read()
    shell.write(state, 0, 0, *scattered(50))
    shell.write(state, 1, 0, done(200))
    shell.reload()

    shell.answered(DeleteGroup(group_id="g"))

    assert len(shell.live_keys()) == 1


def test_interrupted_deletion_is_completed_by_the_next_coordinator(shell):
    shell.read()
    written = len(shell.log)
    shell.answered(DeleteGroup(group_id="g"))
    del shell.log[written + 1 :]

    shell.reload()

    assert (len(shell.live_keys()), shell.shard.list_groups(ListGroups())) == (1, [])


@pytest.mark.parametrize("during_failover", [False, True])
def test_state_of_a_deleted_topic_is_removed(shell, during_failover):
    keys, log = shell.live_keys(), list(shell.log)

    shell.make_topics()
    if during_failover:
        shell.log = log
        shell.reload()

    assert (shell.starts(), len(keys - shell.live_keys())) == ({}, 1)


def test_new_partition_of_a_topic_that_the_group_reads_starts_at_its_first_record(shell):
    shell.make_topics(jobs=3, other=1)

    assert shell.starts() == {JOBS: 0, TopicPartition("jobs", 2): 0}


def test_unknown_partitions_get_no_state(shell):
    assert isinstance(
        shell.read(partition=SharePartitionId(UUID(int=1), 0)), errors.UnknownTopicIdError
    )
    assert isinstance(
        shell.reset(0, TopicPartition("jobs", 2)), errors.UnknownTopicOrPartitionError
    )
    assert isinstance(shell.reset(-1), errors.InvalidRequestError)
    assert shell.starts() == {JOBS: 0}


def test_rejected_reset_creates_no_group():
    shell = ShareShell()

    shell.reset(0, TopicPartition("missing", 0))

    assert (shell.log, shell.shard.list_groups(ListGroups())) == ([], [])


def test_finished_records_behind_a_stuck_one_take_one_range(shell):
    finished = [StoredRange(n, n + 1, (ACKNOWLEDGED, ARCHIVED)[n % 2], n % 3) for n in range(1, 50)]

    shell.write(shell.read(), 0, 0, *finished)

    assert shell.read().ranges == [done(1, 50)]


def test_progress_counts_the_unfinished_offsets_between_finished_ones(shell):
    shell.write(shell.read(), 0, 2, done(4, 6), StoredRange(6, 7, ARCHIVING), done(7))

    (offset,) = shell.answered(DescribeShareOffsets(group_id="g"))

    assert (offset.start_offset, offset.finished_end_offset, offset.unfinished_offsets) == (2, 8, 3)


def test_lower_start_offset_discards_the_ranges_of_the_truncated_log(shell):
    state = shell.read()
    shell.write(state, 0, 10, done(12))

    shell.write(state, 1, 4)

    assert shell.read().ranges == []


@pytest.mark.parametrize(
    "bad",
    [
        StoredRange(3, 3, AVAILABLE),
        StoredRange(3, 4, ACQUIRED),
        StoredRange(3, 4, AVAILABLE, 2**15),
    ],
)
def test_invalid_range_is_rejected(shell, bad):
    assert isinstance(shell.write(shell.read(), 0, 0, bad), errors.InvalidRequestError)


def test_small_write_to_a_large_state_appends_a_small_record(shell):
    state = shell.read()
    shell.write(state, 0, 0, *scattered(200))

    shell.write(state, 1, 0, done(500))

    assert len(shell.log[-1][1]) < 100


@pytest.mark.slow
def test_largest_state_fits_into_a_batch_and_cannot_grow(shell):
    state = shell.read()
    causes = [
        StoredRange(2 * n, 2 * n + 1, ARCHIVING, 1, 0, "\U0001f480" * 1_000)
        for n in range(STORED_RANGES_MAX)
    ]

    assert shell.write(state, 0, 0, *causes) is None
    assert len(shell.log[-1][1]) < GROUP_BATCH_BYTES_MAX - 64 * 1024
    shell.reload()
    assert isinstance(shell.write(state, 1, 0, done(10**6)), errors.InvalidRequestError)


@pytest.mark.slow
def test_update_slots_are_reused(shell):
    state = shell.read()
    shell.write(state, 0, 0, *scattered(2_000))
    for sequence in range(1, 2 * UPDATE_SLOTS_MAX):
        shell.write(state, sequence, 0, done(5_000 + 2 * sequence))
    shell.reload()

    assert len(shell.live_keys()) == UPDATE_SLOTS_MAX + 3
    assert len(shell.read().ranges) == 2_000 + 2 * UPDATE_SLOTS_MAX - 1


@pytest.mark.parametrize("seed", range(4))
def test_state_equals_a_model_after_compaction_and_rewriting(shell, seed):
    chance, state, model, start = random.Random(seed), shell.read(), {}, 0
    for sequence in range(250):
        first = start + chance.randrange(200)
        kind, count = chance.choice([AVAILABLE, ACKNOWLEDGED]), chance.randrange(3)
        change = StoredRange(first, first + chance.randint(1, 4), kind, count)
        start += chance.random() < 0.2
        shell.write(state, sequence, start, change)
        value = kind, count * (kind is AVAILABLE)
        model |= dict.fromkeys(range(first, change.end_offset), value)
        if chance.random() < 0.03:
            shell.log = [(each.key, each.value, 0) for each in shell.shard.live_records()]
        if chance.random() < 0.06 or sequence == 249:
            shell.log = list({record[0]: record for record in shell.log}.values())
            chance.shuffle(shell.log)
            shell.reload()

    stored = [
        (offset, (each.state, each.delivery_count))
        for each in shell.read().ranges
        for offset in range(each.first_offset, each.end_offset)
    ]

    assert stored == sorted(each for each in model.items() if each[0] >= start)


def test_causes_of_two_thousand_unwritten_dead_letters_survive_a_failover(shell):
    letters = [StoredRange(n, n + 1, ARCHIVING, 1, 0, f"{n:1000}") for n in range(2_000)]
    shell.write(shell.read(), 0, 0, *letters)

    shell.reload()

    assert shell.read().ranges == letters
