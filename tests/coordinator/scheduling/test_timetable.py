"""The timetable delivers the latest version of each record, never early, and isolates targets."""

import random
import tracemalloc
from uuid import UUID

import msgspec

from ottla.common.record.batch import RecordBatch
from ottla.common.record.key_hash import partition_for_key
from ottla.common.record.reader import iterate_records
from ottla.common.record.scheduled_records import Payload, payload_of, stored_key, stored_value
from ottla.coordinator.scheduling.entries import DueQueue, EntryIndex, make_entry
from ottla.coordinator.scheduling.records import Target
from ottla.coordinator.scheduling.timetable import (
    LANE_DELIVERIES_MAX,
    REJECTED_RETRY_MS,
    RETRY_MS,
    Timetable,
)
from ottla.model.errors import MessageTooLargeError, RequestTimedOutError, TopicFullError
from ottla.model.replacing import replace

TOPIC_ID = UUID(int=1)


class Leader:
    """A timetable with its log in memory."""

    def __init__(self):
        self.timetable = Timetable(b"salt")
        self.log = []
        self.targets = {
            name: Target(name, TOPIC_ID, [True] * 3, 1_000, is_compacted=False)
            for name in ("jobs", "mail")
        }

    def write(self, key, value):
        self.timetable.apply(len(self.log), key, value)
        self.log.append((key, value))

    def schedule(self, name, due_ms, *, value=None, topic="jobs", partition=None, key=None):
        payload = Payload(TOPIC_ID.bytes, partition, key, value or name, ())
        self.write(stored_key(topic, name), stored_value(due_ms, payload))

    def cancel(self, name):
        self.write(stored_key("jobs", name), None)

    def take(self, time_ms):
        taken = self.timetable.take_due(wall_ms=time_ms, now_ms=time_ms)
        for due in taken:
            due.key, value = self.log[due.offset]
            due.payload = payload_of(value)
        return taken

    def route(self, taken, time_ms):
        return self.timetable.route(
            taken, self.targets.get, wall_ms=time_ms, timestamp_ms=time_ms, now_ms=time_ms
        )

    def deliveries(self, time_ms):
        return self.route(self.take(time_ms), time_ms).deliveries

    def fail(self, delivery, time_ms, error=RequestTimedOutError):
        self.timetable.failed(delivery, error("failed"), now_ms=time_ms)


def records(deliveries):
    batches = [RecordBatch.at(each.builder.build()) for each in deliveries]
    return [record for batch in batches for record in iterate_records(batch)]


def values(deliveries):
    return [record.value for record in records(deliveries)]


def test_records_are_delivered_when_due_and_in_order_of_due_time():
    leader = Leader()
    for name, due_ms in ((b"late", 30), (b"second", 20), (b"first", 10), (b"third", 20)):
        leader.schedule(name, due_ms)
    assert leader.timetable.wait_ms(wall_ms=4, now_ms=0) == 6
    assert leader.deliveries(9) == []
    assert values(leader.deliveries(20)) == [b"first", b"second", b"third"]


def test_a_clock_that_is_set_back_during_a_round_postpones_the_record():
    leader = Leader()
    leader.schedule(b"a", 10)
    assert leader.route(leader.take(10), 5).deliveries == []
    assert values(leader.deliveries(10)) == [b"a"]


def test_a_record_is_pending_until_its_tombstone_is_written():
    leader = Leader()
    leader.schedule(b"a", 10)
    (delivery,) = leader.deliveries(10)
    assert leader.timetable.tombstones() == []
    leader.timetable.delivered(delivery)
    assert (leader.timetable.tombstones(), leader.timetable.pending_count) == ([b"jobs/a"], 1)
    leader.timetable.tombstones_written()
    assert leader.timetable.pending_count == 0
    assert leader.timetable.wait_ms(wall_ms=10, now_ms=10) is None


def test_a_record_that_is_cancelled_during_a_round_is_not_delivered():
    leader = Leader()
    leader.schedule(b"a", 10)
    taken = leader.take(10)
    leader.cancel(b"a")
    assert leader.route(taken, 10).deliveries == []


def test_a_replacement_during_the_delivery_gets_no_tombstone():
    leader = Leader()
    leader.schedule(b"a", 10)
    (delivery,) = leader.deliveries(10)
    leader.schedule(b"a", 10, value=b"new")
    leader.timetable.delivered(delivery)
    assert leader.timetable.tombstones() == []
    assert values(leader.deliveries(10)) == [b"new"]


def test_the_same_id_for_another_topic_is_another_record():
    leader = Leader()
    leader.schedule(b"a", 10, topic="mail")
    leader.cancel(b"a")
    assert values(leader.deliveries(10)) == [b"a"]


def test_a_key_is_hashed_with_the_partition_count_at_delivery():
    leader = Leader()
    leader.schedule(b"a", 10, key=b"anna")
    leader.targets["jobs"] = replace(leader.targets["jobs"], has_leader=[True] * 50)
    (delivery,) = leader.deliveries(10)
    assert delivery.topic_partition.partition == partition_for_key(b"anna", 50) > 2


def test_a_stalled_partition_holds_few_records_and_delays_no_other():
    leader = Leader()
    stalled = []
    for time_ms in range(30):
        leader.schedule(b"%d" % time_ms, time_ms, partition=0)
        stalled += leader.deliveries(time_ms)
    leader.schedule(b"other", 30, partition=1)
    assert values(leader.deliveries(30)) == [b"other"]
    assert len(stalled) == LANE_DELIVERIES_MAX
    assert leader.timetable.overdue_ms(wall_ms=30) == 30
    for delivery in stalled:
        leader.fail(delivery, 30)
    assert leader.timetable.wait_ms(wall_ms=30, now_ms=30) == RETRY_MS
    assert values(leader.deliveries(30 + RETRY_MS)) == [b"%d" % each for each in range(30)]


def test_records_without_a_key_avoid_a_partition_without_a_leader():
    leader = Leader()
    leader.targets["jobs"] = replace(leader.targets["jobs"], has_leader=[True, False, True])
    chosen = []
    for time_ms in range(6):
        leader.schedule(b"%d" % time_ms, time_ms)
        chosen += [each.topic_partition.partition for each in leader.deliveries(time_ms)]
    assert sorted(chosen) == [0, 0, 0, 2, 2, 2]


def test_a_backlog_of_one_topic_does_not_delay_another():
    leader = Leader()
    for number in range(1_000):
        leader.schedule(b"%d" % number, 1)
    leader.schedule(b"urgent", 9, topic="mail")
    assert b"urgent" in values(leader.deliveries(9))


def test_batches_fit_the_target():
    leader = Leader()
    for number in range(10):
        leader.schedule(b"%d" % number, 1, value=bytes(300))
    deliveries = leader.deliveries(1)
    assert len(records(deliveries)) == 10
    assert max(each.builder.size_bytes for each in deliveries) <= 1_000


def test_a_batch_that_the_leader_rejects_is_split_and_retried_at_once():
    leader = Leader()
    for name in (b"a", b"b", b"c"):
        leader.schedule(name, 1, partition=0)
    (delivery,) = leader.deliveries(1)
    leader.fail(delivery, 1, MessageTooLargeError)
    assert [values([each]) for each in leader.deliveries(1)] == [[b"a"], [b"b"], [b"c"]]


def test_records_for_a_full_topic_are_retried_together_after_a_pause():
    leader = Leader()
    for name in (b"a", b"b"):
        leader.schedule(name, 1, partition=0)
    leader.fail(*leader.deliveries(1), 1, TopicFullError)
    assert leader.deliveries(1) == []
    assert [values([each]) for each in leader.deliveries(1 + RETRY_MS)] == [[b"a", b"b"]]


def test_a_rejected_batch_without_keys_is_split_although_it_goes_to_another_partition():
    leader = Leader()
    for name in (b"a", b"b", b"c"):
        leader.schedule(name, 1)
    (delivery,) = leader.deliveries(1)
    leader.fail(delivery, 1, MessageTooLargeError)
    assert [values([each]) for each in leader.deliveries(1)] == [[b"a"], [b"b"], [b"c"]]


def test_batches_are_large_again_after_the_split_ones_were_delivered():
    leader = Leader()
    for name, due_ms in ((b"a", 1), (b"b", 1), (b"c", 2), (b"d", 2)):
        leader.schedule(name, due_ms, partition=0)
    leader.fail(*leader.deliveries(1), 1, MessageTooLargeError)
    for delivery in leader.deliveries(1):
        leader.timetable.delivered(delivery)
    assert [values([each]) for each in leader.deliveries(2)] == [[b"c", b"d"]]


def test_a_rejected_record_is_postponed_without_delaying_the_next():
    leader = Leader()
    leader.schedule(b"large", 1, value=bytes(2_000), partition=0)
    leader.schedule(b"small", 2, partition=0)
    (delivery,) = leader.deliveries(2)
    assert values([delivery]) == [b"small"]
    leader.fail(delivery, 2, MessageTooLargeError)
    leader.targets["jobs"] = replace(leader.targets["jobs"], batch_bytes_max=9_000)
    assert leader.deliveries(1 + REJECTED_RETRY_MS) == []
    assert len(records(leader.deliveries(2 + REJECTED_RETRY_MS))) == 2


def test_a_new_topic_of_the_same_name_does_not_get_the_record():
    leader = Leader()
    leader.schedule(b"a", 1)
    leader.targets["jobs"] = replace(leader.targets["jobs"], topic_id=UUID(int=2))
    routed = leader.route(leader.take(1), 1)
    assert (routed.deliveries, routed.dropped) == ([], ["jobs"])
    assert leader.timetable.tombstones() == [b"jobs/a"]


def test_rescheduling_does_not_accumulate_memory():
    timetable, value = Timetable(b""), stored_value(10, Payload(b"", None, None, b"", ()))
    tracemalloc.start()
    try:
        for offset in range(3_000):
            timetable.apply(offset, b"jobs/%d" % (offset % 10), value)
        size_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert size_bytes < 20_000


def test_a_queue_stays_sorted_while_it_is_purged():
    draw, index, queue, current = random.Random(1), EntryIndex(b""), DueQueue(), {}
    for offset in range(2_000):
        digest = index.digest(b"%d" % draw.randrange(300))
        current[digest] = make_entry(draw.randrange(1_000), offset, digest)
        index.put(current[digest])
        queue.push(current[digest])
        queue.purge(index, steps=3)
    popped = [queue.pop() for _ in iter(queue.first, None)]
    assert list(filter(index.has, popped)) == sorted(current.values())


YEAR_MS = 365 * 86_400_000


def rejected_a_year_ahead(leader):
    """Let the target reject all records at monotonic time 0, with a wrong wall clock."""
    (delivery,) = leader.deliveries(YEAR_MS)
    leader.timetable.failed(delivery, MessageTooLargeError("failed"), now_ms=0)


def test_a_record_that_was_rejected_under_a_wrong_clock_is_retried_after_a_minute():
    leader = Leader()
    leader.schedule(b"a", 10)
    rejected_a_year_ahead(leader)
    assert leader.timetable.wait_ms(wall_ms=20, now_ms=20) == REJECTED_RETRY_MS - 20
    assert values(leader.deliveries(REJECTED_RETRY_MS)) == [b"a"]


def test_a_record_that_was_rejected_under_a_wrong_clock_keeps_its_due_time():
    leader = Leader()
    leader.schedule(b"a", 3 * REJECTED_RETRY_MS)
    rejected_a_year_ahead(leader)
    assert leader.deliveries(3 * REJECTED_RETRY_MS - 1) == []
    assert values(leader.deliveries(3 * REJECTED_RETRY_MS)) == [b"a"]


def test_operators_can_list_and_change_a_rejected_record():
    leader = Leader()
    leader.schedule(b"a", 10)
    rejected_a_year_ahead(leader)
    (entry,) = [entry for some in leader.timetable.entries_of("jobs") for entry in some]
    assert leader.timetable.is_waiting("jobs", entry, wall_ms=20)


def test_a_deadline_delivers_a_record_before_its_due_time_but_not_its_replacement():
    leader = Leader()
    for offset, name in enumerate((b"a", b"b")):
        leader.schedule(name, YEAR_MS)
        leader.timetable.deliver_by(offset, stored_key("jobs", name), deadline_ms=50)
    leader.schedule(b"b", YEAR_MS)
    assert leader.timetable.wait_ms(wall_ms=0, now_ms=0) == 50
    assert leader.deliveries(49) == []
    assert values(leader.deliveries(50)) == [b"a"]


def test_a_record_without_a_delay_is_stored_as_earlier_versions_store_it():
    stored = stored_value(1, Payload(b"t", None, None, b"v", ()))
    assert msgspec.msgpack.decode(stored[9:]) == [b"t", None, None, b"v", []]
