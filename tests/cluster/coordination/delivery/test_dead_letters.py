"""Dead letters state their cause, and are never dropped."""

import pytest

from ottla.common.record.batch import split_batches
from ottla.common.record.builder import BatchBuilder
from ottla.model import dead_letters
from ottla.model.share_delivery import AcknowledgeType
from tests.cluster.coordination.delivery.sharing import JOBS, settle
from tests.cluster.world import ME, OTHER, START_MS
from tests.support.batches import batch

ENABLED = {"errors_deadletterqueue_group_enable": "true"}
SETTINGS = {
    "errors__deadletterqueue__topic__name": "dlq.jobs",
    "errors__deadletterqueue__copy__record__enable": "true",
}


async def reject(sharing, batches, traceback="", **settings):
    await sharing.configure(**{**SETTINGS, **settings})
    end_offset = (await sharing.send(batches)).end_offset
    member = sharing.member()
    await member.take(1_000)
    failure = {"reason": "bad", "traceback": traceback}
    assert await member.acknowledge(0, end_offset, AcknowledgeType.REJECT, **failure) is None
    member.session.close()


async def written(sharing):
    await sharing.described_when(lambda each: not each.archiving)
    return sharing.letters()


@pytest.mark.parametrize("copies", [True, False])
async def test_a_dead_letter_identifies_its_record_and_copies_it_if_wanted(sharing, copies):
    await sharing.create_topic("dlq.jobs", **ENABLED)
    builder = BatchBuilder()
    headers = [("trace", b"7"), (dead_letters.MESSAGE, b"of an earlier failure")]
    builder.append(key=b"k", value=b"v", headers=headers, timestamp_ms=START_MS)
    setting = str(copies).lower()
    await reject(sharing, builder.build(), errors__deadletterqueue__copy__record__enable=setting)
    (letter,) = await written(sharing)
    assert (letter.key, letter.value) == ((b"k", b"v") if copies else (None, None))
    assert (dead_letters.SOURCE_LOG in dict(letter.headers)) is not copies
    assert list(letter.headers)[: 6 + copies] == [
        *headers[:copies],
        ("__dlq.errors.topic", b"jobs"),
        ("__dlq.errors.partition", b"0"),
        ("__dlq.errors.offset", b"0"),
        ("__dlq.errors.group", b"workers"),
        ("__dlq.errors.delivery.count", b"1"),
        ("__dlq.errors.message", b"bad"),
    ]


async def test_a_traceback_has_its_own_header_unless_the_letter_is_then_too_large(sharing):
    await sharing.create_topic("dlq.jobs", max_message_bytes="2000", **ENABLED)
    await reject(sharing, batch(b"small", bytes(1_500)), traceback="frame\n" * 100)
    small, large = (dict(each.headers) for each in await written(sharing))
    assert small[dead_letters.MESSAGE] == large[dead_letters.MESSAGE] == b"bad"
    assert small[dead_letters.TRACEBACK] == b"frame\n" * 100
    assert dead_letters.TRACEBACK not in large


async def test_many_dead_letters_are_written_once_and_in_order(sharing):
    await sharing.create_topic("dlq.jobs", **ENABLED)
    values = [b"%d" % number for number in range(450)]
    await reject(sharing, batch(*values))
    assert [each.value for each in await written(sharing)] == values


async def test_the_last_expired_lock_is_the_cause(sharing):
    await sharing.create_topic("dlq.jobs", **ENABLED)
    await sharing.configure(
        **SETTINGS, share__delivery__count__limit=1, share__record__lock__duration__ms=5
    )
    await sharing.send(batch())
    await sharing.member().take()
    sharing.clock.passed_ms += 5
    await sharing.described_when(lambda each: each.dead)
    (letter,) = await written(sharing)
    assert dict(letter.headers)[dead_letters.MESSAGE] == b"lock expired"


async def test_a_dead_letter_waits_for_its_topic_and_the_permission(sharing):
    await reject(sharing, batch(b"job"))
    await sharing.described_when(lambda each: "does not exist" in each.archiving_error)
    await sharing.create_topic("dlq.jobs")
    await sharing.described_when(lambda each: "group.enable=true" in each.archiving_error)
    assert (sharing.letters(), sharing.store.only.state().start_offset) == ([], 0)
    await sharing.alter_topic("dlq.jobs", **ENABLED)
    assert [each.value for each in await written(sharing)] == [b"job"]
    await sharing.described_when(lambda each: each.start_offset == 1 and not each.archiving_error)


async def test_a_dead_letter_waits_for_the_promotion_of_its_topic(sharing):
    await sharing.create_topic("dlq.jobs", mirror_source="old", **ENABLED)
    await reject(sharing, batch(b"job"))
    await sharing.described_when(lambda each: "is a read-only copy" in each.archiving_error)

    await sharing.alter_topic("dlq.jobs", **ENABLED)

    assert [each.value for each in await written(sharing)] == [b"job"]


async def test_a_dead_letter_that_is_too_large_waits_alone(sharing):
    await sharing.create_topic("dlq.jobs", max_message_bytes="2000", **ENABLED)
    await reject(sharing, batch(b"a", bytes(5_000), b"c"))
    described = await sharing.described_when(lambda each: each.archiving_error)
    assert (described.archiving, "offset 1" in described.archiving_error) == (1, True)
    await sharing.alter_topic("dlq.jobs", **ENABLED)
    assert [each.value for each in await written(sharing)] == [b"a", b"c", bytes(5_000)]


async def test_the_next_leader_writes_what_was_still_archiving(sharing):
    await reject(sharing, batch(b"job"))
    await sharing.move_leader(OTHER)
    await sharing.create_topic("dlq.jobs", **ENABLED)
    await settle()
    assert sharing.letters() == []
    await sharing.move_leader(ME)
    (letter,) = await written(sharing)
    assert (letter.value, dict(letter.headers)[dead_letters.MESSAGE]) == (b"job", b"bad")


async def test_a_dead_letter_says_that_its_record_was_deleted_meanwhile(sharing):
    await reject(sharing, batch(b"job"))
    await sharing.offsets.delete_records([(JOBS, 1)])
    await sharing.create_topic("dlq.jobs", **ENABLED)
    (letter,) = await written(sharing)
    assert letter.value is None
    assert b"was deleted" in dict(letter.headers)[dead_letters.MESSAGE]


async def test_a_record_that_is_not_readable_yet_is_not_taken_for_deleted(sharing):
    await reject(sharing, batch(b"job"))
    partition = sharing.partition("jobs")
    producer = {"producer_id": 7, "producer_epoch": 0, "sequence": 0, "transactional": True}
    partition.append(split_batches(batch(b"open", **producer)), acks=-1)
    member = sharing.member()
    await member.take()
    await member.acknowledge(1, 2, AcknowledgeType.REJECT)
    await sharing.configure(**SETTINGS, share__isolation__level="read_committed")
    await sharing.create_topic("dlq.jobs", **ENABLED)
    await sharing.described_when(lambda each: "not readable" in each.archiving_error)
    await sharing.configure(**SETTINGS)
    assert [each.value for each in await written(sharing)] == [b"job", b"open"]


async def test_removing_the_setting_discards_unwritten_dead_letters(sharing):
    await reject(sharing, batch(b"job"))
    await sharing.configure()
    await sharing.described_when(lambda each: (each.start_offset, each.dead) == (1, 1))
