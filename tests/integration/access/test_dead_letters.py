"""Dead letters lend no user the right to read or to write another topic."""

import asyncio

import pytest

from ottla.client import Admin
from ottla.common.record.compression import Codec
from ottla.model import dead_letters
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import InvalidConfigError, TopicAuthorizationError
from ottla.v1.pubsub_pb2 import SubscribeRequest
from ottla.v1.pubsub_pb2_grpc import PubSubStub
from tests.integration.access.record_rows import end_offset, kafka_produce, letter_for
from tests.integration.access.secured_broker import PASSWORD, SECRET, USER, rule

pytestmark = pytest.mark.asyncio(loop_scope="module")

ACCEPTS_LETTERS = {"errors.deadletterqueue.group.enable": "true"}


async def alter_as_user(broker, group, settings):
    changes = [ConfigChange(key, value) for key, value in settings.items()]
    async with Admin(broker.address, username=USER, password=PASSWORD) as user:
        await user.alter_configs({ConfigResource.group(group): changes})


async def reject_a_record(broker, topic, group):
    """A super user's worker gives up on a record."""
    await broker.store(topic, SECRET.encode())
    stream = PubSubStub(broker.channel).Subscribe(timeout=20)
    await stream.write(SubscribeRequest(topic=topic, group=group, queue=True))
    while not (response := await stream.read()).records:
        pass
    await stream.write(SubscribeRequest(reject=[response.ack_id]))
    await stream.done_writing()
    assert (await stream.code()).name == "OK"


async def letters_of(broker, queue):
    async with asyncio.timeout(20):
        while not (letters := await broker.admin.dead_letters(queue)):  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    return letters


async def why_letters_wait(broker, queue):
    async with asyncio.timeout(20):
        while "may not read" not in (described := repr(await broker.admin.describe_queue(queue))):  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    return described


@pytest.mark.extended
async def test_letters_wait_until_their_author_may_read_a_topic_that_the_group_reads_later(broker):
    await broker.create_topic("dlq.trap", ACCEPTS_LETTERS)
    await broker.set_rules(rule("alter_configs group", "payroll"), rule("all topic", "dlq.trap"))
    await alter_as_user(broker, "payroll", {dead_letters.TOPIC_SETTING: "dlq.trap"})
    await broker.admin.create_queue("payroll")  # It keeps that setting, and enables copies.

    await reject_a_record(broker, "payroll", "payroll")

    assert f"User:{USER}, who set" in await why_letters_wait(broker, "payroll")
    assert await end_offset(broker, "dlq.trap") == 0
    await broker.admin.create_acls([rule("read topic", "payroll")])
    assert [each.value for each in await letters_of(broker, "payroll")] == [SECRET.encode()]


async def test_super_user_who_sets_the_topic_again_replaces_its_author(broker):
    await broker.create_topic("dlq.shared", ACCEPTS_LETTERS)
    await broker.set_rules(rule("alter_configs group", "audit"), rule("all topic", "dlq.shared"))
    await alter_as_user(broker, "audit", {dead_letters.TOPIC_SETTING: "dlq.shared"})
    await broker.admin.create_queue("audit")
    await reject_a_record(broker, "audit", "audit")
    await why_letters_wait(broker, "audit")

    again = ConfigChange(dead_letters.TOPIC_SETTING, "dlq.shared")
    await broker.admin.alter_configs({ConfigResource.group("audit"): [again]})

    assert await letters_of(broker, "audit")


async def test_user_without_read_rights_creates_a_queue_whose_letters_are_written(broker):
    await broker.create_topic("mail")
    await broker.set_rules(
        *(rule(f"{operation} topic", "dlq.mail") for operation in ("create", "write")),
        *(rule(f"{operation} topic", "mail") for operation in ("create", "describe")),
        rule("alter_configs group", "mail"),
    )
    async with Admin(broker.address, username=USER, password=PASSWORD) as user:
        await user.create_queue("mail")

    await reject_a_record(broker, "mail", "mail")

    assert await letters_of(broker, "mail")


@pytest.mark.extended
async def test_reader_of_letters_needs_read_on_the_source_to_enable_copies(broker):
    await broker.admin.create_queue("tax", configs={dead_letters.COPY_SETTING: "false"})
    await broker.set_rules(rule("alter_configs group", "tax"), rule("read topic", "dlq.tax"))

    with pytest.raises(TopicAuthorizationError, match="may not read the topic tax"):
        await alter_as_user(broker, "tax", {dead_letters.COPY_SETTING: "TRUE"})


async def test_client_cannot_name_an_author(broker):
    await broker.set_rules(rule("alter_configs group", "any"))
    key = dead_letters.AUTHOR_KEYS[dead_letters.TOPIC_SETTING]

    with pytest.raises(InvalidConfigError, match="only brokers set"):
        await alter_as_user(broker, "any", {key: "127.0.0.1;User:ANONYMOUS"})


@pytest.mark.extended
async def test_deleted_queue_leaves_no_author(broker):
    await broker.set_rules(rule("all group", "temporary"), rule("all topic", "temporary"),
                           rule("all topic", "dlq.temporary"))  # fmt: skip
    async with Admin(broker.address, username=USER, password=PASSWORD) as user:
        await user.create_queue("temporary")
        await user.delete_queue("temporary")

    assert "temporary" not in broker.broker._image().group_configs


@pytest.mark.extended
@pytest.mark.parametrize(
    "headers",
    [
        letter_for("ledger")[:1],
        [*letter_for("dlq.ledger"), *letter_for("ledger")],
        [*letter_for("ledger"), (dead_letters.GROUP, b"ledger"), (dead_letters.MESSAGE, b"no")],
    ],
    ids=["only a topic", "two topics", "as a broker writes it"],
)
async def test_compressed_letter_for_a_forbidden_topic_is_rejected(broker, headers):
    await broker.admin.create_queue("ledger")
    await broker.set_rules(rule("all topic", "dlq.ledger"), rule("read topic", "ledger"))

    reason = await kafka_produce(broker, "dlq.ledger", b"x" * 1_000, headers, Codec.GZIP)

    assert "may not write the topic ledger" in reason


async def test_consumers_copy_needs_no_right_to_its_source_and_is_not_resent(broker):
    await broker.admin.create_queue("events")
    await broker.set_rules(rule("write topic", "dlq.events"))
    headers = [
        (name, b"events") for name in (dead_letters.TOPIC, dead_letters.GROUP, dead_letters.MESSAGE)
    ]
    assert not await kafka_produce(broker, "dlq.events", b"x", headers)

    resolution = await broker.admin.resend_dead_letters("events")

    assert "a consumer wrote it" in resolution.skipped["0"]
    assert await end_offset(broker, "events") == 0
