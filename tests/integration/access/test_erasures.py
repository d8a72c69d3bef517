"""A broker records the erasures that it may, rejects the others, and never logs a key."""

import asyncio

import pytest

from ottla.client import Admin, OffsetRange
from ottla.client.admin.erasures import start_erasure
from ottla.cluster.serving.erasures.service import PAGE_ERASURES_MAX
from ottla.model.erasure_requests import ErasureRequest
from ottla.model.errors import (
    InvalidRequestError,
    InvalidTopicError,
    OffsetOutOfRangeError,
    PolicyViolationError,
    ResourceNotFoundError,
    TopicAuthorizationError,
    UnknownTopicIdError,
    UnknownTopicOrPartitionError,
)
from ottla.storage.journal.journal import UNREADABLE_DIRECTORY
from tests.integration.access.secured_broker import (
    GROUP,
    PASSWORD,
    TOPIC,
    USER,
    SecuredBroker,
    rule,
)
from tests.support.events import events  # noqa: F401

KEY = b"ann@example.com"


@pytest.fixture
async def broker():
    broker = SecuredBroker({})
    await broker.start()
    yield broker
    await broker.stop()


def as_user(broker):
    return Admin(broker.address, username=USER, password=PASSWORD)


@pytest.mark.extended
async def test_erasure_reaches_the_records_that_were_written_before_it(broker):
    await broker.store(TOPIC, b"before", key=KEY)

    erasure_id = await broker.admin.erase([TOPIC], keys=[KEY, KEY.decode()])
    await broker.store(TOPIC, b"after", key=KEY)

    (status,) = await broker.admin.describe_erasures([erasure_id])
    assert status.key_count == 1
    assert status.topics[0].offsets == (OffsetRange(partition=0, end_offset=3),)


@pytest.mark.extended
async def test_audit_log_has_the_user_and_the_number_of_keys_but_no_key(broker, events, caplog):  # noqa: F811
    await broker.set_rules(rule("delete topic"))

    async with as_user(broker) as admin:
        await admin.erase([TOPIC], keys=[KEY], erasure_id="ticket-7")

    (entry,) = events("erasure.requested")
    assert (entry["principal"], entry["erasure_id"]) == (f"User:{USER}", "ticket-7")
    assert (entry["topics"], entry["key_count"]) == (TOPIC, 1)
    assert KEY.decode() not in repr([vars(each) for each in caplog.records])


@pytest.mark.extended
async def test_erasure_needs_the_right_to_delete_on_each_topic(broker):
    await broker.create_topic("other")
    await broker.set_rules(rule("delete topic"), rule("read topic", "other"))

    async with as_user(broker) as admin:
        with pytest.raises(TopicAuthorizationError, match="may not delete the topic other"):
            await admin.erase([TOPIC, "other"], keys=[KEY])

    assert await broker.admin.describe_erasures() == []


@pytest.mark.extended
async def test_status_hides_the_topics_and_groups_that_the_user_may_not_describe(broker):
    await broker.create_topic("other")
    hidden = await broker.admin.erase([TOPIC, "other"], keys=[KEY])
    request = ErasureRequest(erasure_id="seen", topics=(TOPIC,), keys=(KEY,), readers=(GROUP,))
    await start_erasure(broker.admin, request)
    await broker.set_rules(rule("describe topic"))

    async with as_user(broker) as admin:
        (status,) = await admin.describe_erasures()
        with pytest.raises(TopicAuthorizationError):
            await admin.describe_erasures([hidden])

    assert (status.erasure_id, status.readers) == ("seen", None)
    assert (await broker.admin.describe_erasures(["seen"]))[0].readers == (GROUP,)


@pytest.mark.extended
async def test_repeated_request_changes_nothing_and_another_with_its_id_is_rejected(broker):
    first = {"keys": [KEY], "offsets": [OffsetRange(partition=0, start_offset=1)]}
    await broker.admin.erase([TOPIC], **first, erasure_id="one")
    (before,) = await broker.admin.describe_erasures()
    await broker.store(TOPIC, b"after", key=KEY)

    await broker.admin.erase([TOPIC], **first, erasure_id="one")
    for change in ({"keys": [b"b"]}, {"offsets": [OffsetRange(partition=0)]}, {"until_ms": 5}):
        with pytest.raises(InvalidRequestError, match="another erasure has the id 'one'"):
            await broker.admin.erase([TOPIC], **first | change, erasure_id="one")

    assert [each.topics for each in await broker.admin.describe_erasures()] == [before.topics]


async def test_one_of_two_simultaneous_ranges_with_the_same_id_is_rejected(broker):
    ranges = [OffsetRange(partition=0, start_offset=at, end_offset=at + 1) for at in (0, 1)]

    results = await asyncio.gather(
        *(broker.admin.erase([TOPIC], offsets=[each], erasure_id="one") for each in ranges),
        return_exceptions=True,
    )

    (status,) = await broker.admin.describe_erasures()
    (recorded,) = status.topics[0].offsets
    assert results.pop(ranges.index(recorded)) == "one"
    assert "another erasure has the id 'one'" in str(results[0])


async def test_wrong_request_is_rejected_and_records_nothing(broker):
    await broker.create_topic("protected", {"deletion.protection": "true"})
    whole = OffsetRange(partition=0)
    for topics, arguments, error, words in [
        ([TOPIC], {}, InvalidRequestError, "selects no records"),
        ([TOPIC], {"keys": [], "from_ms": 0}, InvalidRequestError, "has 0 keys"),
        ([TOPIC], {"offsets": [], "from_ms": 0}, InvalidRequestError, "is empty"),
        ([TOPIC], {"keys": "ann"}, TypeError, "specify a list"),
        ([TOPIC], {"keys": [7]}, TypeError, "a key is int"),
        ([TOPIC], {"from_ms": 5, "until_ms": 5}, InvalidRequestError, "times is empty"),
        ([TOPIC], {"offsets": [whole, whole]}, InvalidRequestError, "several ranges"),
        ([TOPIC], {"offsets": [OffsetRange(partition=1)]}, UnknownTopicOrPartitionError, "has 1"),
        (
            [TOPIC],
            {"offsets": [OffsetRange(partition=0, start_offset=9)]},
            OffsetOutOfRangeError,
            "ends at offset 2",
        ),
        ([TOPIC], {"keys": [KEY], "erasure_id": "a b"}, InvalidRequestError, "not a valid id"),
        ([TOPIC, "protected"], {"offsets": [whole]}, InvalidRequestError, "one topic"),
        ([TOPIC, "protected"], {"keys": [KEY]}, PolicyViolationError, "is protected"),
        ([TOPIC, "missing"], {"keys": [KEY]}, UnknownTopicOrPartitionError, "does not exist"),
        (["__consumer_offsets"], {"keys": [KEY]}, InvalidTopicError, "internal topic"),
        ([], {"keys": [KEY]}, InvalidRequestError, "names no topic"),
    ]:
        with pytest.raises(error, match=words):
            await broker.admin.erase(topics, **arguments)

    assert await broker.admin.describe_erasures() == []


@pytest.mark.extended
async def test_erasure_of_a_previewed_topic_spares_a_new_topic_of_that_name(broker):
    previewed = await broker.create_topic("web")
    await broker.admin.delete_topics(["web"])
    await broker.create_topic("web")
    request = ErasureRequest(erasure_id="e", topics=("web",), from_ms=0, topic_ids=(previewed,))

    with pytest.raises(UnknownTopicIdError, match="created again"):
        await start_erasure(broker.admin, request)


async def test_unknown_id_is_an_error_and_not_an_empty_list(broker):
    with pytest.raises(ResourceNotFoundError, match="there is no erasure 'typo'"):
        await broker.admin.describe_erasures(["typo"])


@pytest.mark.extended
async def test_list_has_all_erasures_of_several_pages_in_order(broker):
    ids = [await broker.admin.erase([TOPIC], keys=[KEY]) for _ in range(PAGE_ERASURES_MAX + 1)]

    assert [each.erasure_id for each in await broker.admin.describe_erasures()] == ids


@pytest.mark.extended
async def test_readers_are_unknown_if_the_requester_may_not_list_all_groups(broker):
    await broker.set_rules(rule("delete topic"))

    async with as_user(broker) as admin:
        await start_erasure(
            admin, ErasureRequest(erasure_id="e", topics=(TOPIC,), keys=(KEY,), readers=())
        )

    assert (await broker.admin.describe_erasures())[0].readers is None


@pytest.mark.extended
async def test_keys_never_apply_to_the_internal_topics_of_an_application(broker):
    await broker.create_topic("changelog__app")

    await broker.admin.erase([TOPIC, "changelog__app"], keys=[b"7"])

    (status,) = await broker.admin.describe_erasures()
    assert [each.name for each in status.topics] == [TOPIC]
    with pytest.raises(InvalidRequestError, match="name the application's input topics"):
        await broker.admin.erase(["changelog__app"], keys=[b"7"])


@pytest.mark.extended
async def test_erasure_is_not_done_while_a_journal_with_a_bad_sector_is_kept(broker):
    async def reasons():
        (status,) = await broker.admin.describe_erasures()
        return [each.reason for each in status.holders if UNREADABLE_DIRECTORY in each.reason]

    disk, kept = (
        broker.broker._file_system,
        broker.broker._config.storage.log_dir / UNREADABLE_DIRECTORY,
    )
    await broker.admin.erase([TOPIC], keys=[KEY])

    disk.make_directory(kept)
    assert await reasons() == [f"remove {kept} once no partition is under-replicated"]
    disk.remove(kept)
    assert await reasons() == []
