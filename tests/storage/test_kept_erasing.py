"""An erasure reaches the directories that are kept for the operator; their other records stay."""

from itertools import count

import pytest

from ottla.common.erasing.decoding import ContentDecoder, StoredSchemas
from ottla.common.erasing.digests import digests_of
from ottla.common.record.batch import RecordBatch
from ottla.common.record.scheduled_records import Payload, stored_value
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, TopicReach
from ottla.model.ids import LeaderEpoch, Offset
from ottla.storage.log.erasure_note import ErasedTo
from simulation.machines.disk import SimulatedCrash
from tests.storage.data_directories import (
    CONFIG,
    DATA,
    OTHER_TOPIC,
    TOPIC,
    WALL_MS,
    WEB,
    new_disk,
    started,
    stop,
)
from tests.support.batches import batch

SALT = bytes(16)
FIRST = "00000000000000000000.log"
SECRETS = {b"secret-%02d" % each for each in range(0, 20, 2)}
OTHERS = {b"other-%02d" % each for each in range(1, 20, 2)}


def erasure(*, end=20, epoch=0, topic_id=TOPIC, keys=(b"ann",), name="e", **fields):
    reach = PartitionReach(partition=0, leader_epoch=epoch, end_offset=end)
    topics = (TopicReach(topic_id=topic_id, name="web", partitions=(reach,)),)
    return Erasure(
        erasure_id=name, topics=topics, salt=SALT, key_digests=digests_of(keys, SALT), **fields
    )


def person(number):
    key, value = (b"bob", b"other-%02d") if number % 2 else (b"ann", b"secret-%02d")
    return key, value % number


def with_kept(keep=lambda manager: manager.replace_damaged(WEB), record=person):
    """Return a disk with a kept directory, in which every other record is Ann's."""
    disk = new_disk()
    manager = started(disk)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    for number in range(20):
        key, value = record(number)
        content = RecordBatch.at(batch(value, key=key, timestamp_ms=WALL_MS))
        log.append([content], leader_epoch=LeaderEpoch(0), now_ms=WALL_MS)
    stop(manager, web=20)
    manager = started(disk)
    path = keep(manager)
    disk.settle()
    return disk, manager, path


def erase(manager, *erasures):
    for unerased in manager.kept.unerased(erasures):
        list(manager.kept.erase(unerased, ContentDecoder(StoredSchemas())))
    assert manager.kept.unerased(erasures) == []


def values_in(disk, path):
    content = b"".join(disk.stored(path / name) for name in disk.list(path))
    return {each for each in SECRETS | OTHERS if each in content}


@pytest.mark.parametrize(
    "keep",
    [
        lambda manager: manager.replace_damaged(WEB),
        lambda manager: manager.set_aside(WEB),
        lambda manager: manager.kept.keep_end(manager.logs[WEB], Offset(0)).directory,
    ],
)
def test_erased_records_are_gone_after_a_crash_and_the_others_stay(keep):
    disk, manager, path = with_kept(keep)

    erase(manager, erasure())
    disk.crash()

    assert values_in(disk, path) == OTHERS


@pytest.mark.extended
def test_crash_at_any_point_loses_no_other_record_and_the_erasure_continues():
    for operation in count(1):
        disk, manager, path = with_kept()
        disk.crash_at_operation = disk.operations + operation
        try:
            erase(manager, erasure())
            break
        except SimulatedCrash:
            disk.crash()
        erase(started(disk), erasure())
        assert values_in(disk, path) == OTHERS
    assert operation > 5


@pytest.mark.parametrize("position", [7, 9, 16, 68, 75])
def test_damaged_batch_becomes_zeros_and_later_erasures_keep_the_batches_after_it(position):
    disk, manager, path = with_kept()
    disk.flip_bit(path / FIRST, position)

    erase(manager, erasure())
    erase(manager, erasure(), erasure(keys=[b"nobody"], name="later"))

    assert values_in(disk, path) == OTHERS
    assert disk.stored(path / FIRST).startswith(bytes(80))


def test_only_later_erasures_are_applied_after_a_restart():
    disk, manager, _ = with_kept()
    erase(manager, erasure())
    disk.crash()
    later = erasure(name="later")

    (unerased,) = started(disk).kept.unerased([erasure(), later])

    assert list(unerased.erasures.values()) == [[later]]


def test_note_that_a_directory_had_as_a_log_does_not_count():
    def keep(manager):
        manager.logs[WEB].erasure_note.write(ErasedTo(erasures_applied=1, offset=20))
        return manager.set_aside(WEB)

    disk, _, _ = with_kept(keep)
    disk.crash()

    assert started(disk).kept.unerased([erasure()])


def test_bad_sector_does_not_stop_an_erasure():
    disk, manager, path = with_kept()
    readable = {each for each in OTHERS if each not in disk.stored(path / FIRST)}
    disk.make_unreadable(path / FIRST, range(1))

    erase(manager, erasure())

    assert readable
    assert values_in(disk, path) == readable


def test_records_after_the_request_stay_but_not_those_of_a_deposed_leader():
    disk, manager, path = with_kept()

    erase(manager, erasure(end=18))
    assert values_in(disk, path) == OTHERS | {b"secret-18"}

    erase(manager, erasure(end=18), erasure(end=18, epoch=1, name="under the next leader"))
    assert values_in(disk, path) == OTHERS


@pytest.mark.parametrize("fields", [{"has_offsets": True}, {"keys": (), "from_ms": 0}])
def test_erasure_that_may_have_had_offsets_takes_no_other_offsets_of_a_deposed_leader(fields):
    disk, manager, path = with_kept()

    erase(manager, erasure(end=1, epoch=1, **fields))

    assert values_in(disk, path) == (OTHERS | SECRETS) - {b"secret-00"}


def test_range_erases_only_the_scheduled_records_that_were_due_for_its_topic():
    def scheduled(number):
        key, value = person(number)
        target = TOPIC if number % 4 == 1 else OTHER_TOPIC
        due_ms = WALL_MS + 1 if number % 4 == 3 else WALL_MS
        return b"id-%d" % number, stored_value(due_ms, Payload(target.bytes, None, key, value, []))

    disk, manager, path = with_kept(record=scheduled)
    partitions = (PartitionReach(partition=0, leader_epoch=0, end_offset=20),)
    topics = (
        TopicReach(topic_id=OTHER_TOPIC, name="jobs", partitions=partitions),
        TopicReach(topic_id=TOPIC, name="web", partitions=partitions, kind=ReachKind.SCHEDULED),
    )

    erase(manager, Erasure(erasure_id="e", topics=topics, requested_at_ms=WALL_MS))

    assert values_in(disk, path) == OTHERS


def test_directory_of_another_topic_with_the_same_name_is_not_reached():
    _, manager, _ = with_kept()

    assert manager.kept.unerased([erasure(topic_id=OTHER_TOPIC)]) == []


def test_directory_with_a_damaged_topic_id_is_found_by_its_name():
    disk, _, path = with_kept()
    disk.replace(path / "partition.metadata", b"?")
    disk.crash()

    erase(started(disk), erasure())

    assert values_in(disk, path) == OTHERS


def test_full_disk_leaves_the_directory_as_it_was_and_unerased():
    disk, manager, path = with_kept()
    disk.capacity_bytes -= disk.free_bytes

    with pytest.raises(OSError, match="No space"):
        erase(manager, erasure())

    assert values_in(disk, path) == SECRETS | OTHERS
    assert [each.path for each in manager.kept.unerased([erasure()])] == [DATA / path.name]
