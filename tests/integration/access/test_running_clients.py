"""A client of ``ottla.client`` reports a refusal, and continues where it was when that is over."""

import asyncio
import itertools
from contextlib import suppress

import pytest

from ottla.client import Producer
from ottla.client.errors import ACCESS_REFUSALS
from ottla.model.acls import Permission
from ottla.model.errors import (
    AuthenticationError,
    GroupAuthorizationError,
    TopicAuthorizationError,
)
from ottla.model.ids import TopicPartition
from tests.client.consumer.test_groups import StoppedConsumer
from tests.integration.access.secured_broker import GROUP, PASSWORD, USER, rule
from tests.support.polling import until

pytestmark = pytest.mark.asyncio(loop_scope="module")

ALL = (rule("all topic"), rule("all group"))
QUICK = {"retry_backoff_ms": 5, "retry_backoff_max_ms": 20}
LOGIN = {"username": USER, "password": PASSWORD, **QUICK}
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def settings():
    return {"connections.max.reauth.ms": "100"}


def address(broker):
    return str(broker.broker.grpc_address)


def consumer_of(broker, *topics, in_group=False, **options):
    return StoppedConsumer(
        *topics,
        bootstrap_servers=address(broker),
        group_id=f"{GROUP}-{next(NUMBERS)}" if in_group else None,
        auto_offset_reset="earliest",
        **LOGIN,
        **options,
    )


async def new_topic(broker):
    await broker.set_rules(*ALL)
    topic = broker.unused_topic_name()
    await broker.create_topic(topic)
    return topic


async def append(broker, topic):
    async with Producer(address(broker)) as producer:
        await producer.send_and_wait(topic, b"x")


async def next_offset(consumer):
    """Return the offset of the next record; refusals that were under way may come first."""
    async with asyncio.timeout(20):
        while True:
            with suppress(*ACCESS_REFUSALS):
                return (await consumer.getone()).offset


@pytest.mark.extended
@pytest.mark.parametrize("in_group", [pytest.param(False, marks=pytest.mark.slow), True])
@pytest.mark.parametrize("right", ["read topic", pytest.param("all topic", marks=pytest.mark.slow)])
async def test_consumer_continues_each_time_that_its_rule_returns(broker, right, in_group):
    topic = await new_topic(broker)
    await append(broker, topic)

    async with consumer_of(broker, topic, in_group=in_group) as consumer:
        assert await next_offset(consumer) == 0
        for offset in (1, 2):
            await broker.admin.create_acls([rule(right, permission=Permission.DENY)])
            await append(broker, topic)
            with pytest.raises(TopicAuthorizationError):
                await consumer.getmany(timeout_ms=20_000)
            await broker.set_rules(*ALL)
            assert await next_offset(consumer) == offset


async def test_consumer_continues_when_its_password_is_valid_again(broker):
    topic = await new_topic(broker)

    async with consumer_of(broker, topic, in_group=True) as consumer:
        await broker.admin.set_password(USER, "another")
        with pytest.raises(AuthenticationError):
            await consumer.getmany(timeout_ms=20_000)
        await broker.admin.set_password(USER, PASSWORD)
        await append(broker, topic)
        assert await next_offset(consumer) == 0


@pytest.mark.slow
async def test_assigned_partition_is_read_once_its_rule_is_added(broker):
    partition = TopicPartition(await new_topic(broker), 0)
    await append(broker, partition.topic)
    await broker.set_rules()

    async with consumer_of(broker) as consumer:
        consumer.assign([partition])
        with pytest.raises(TopicAuthorizationError):
            await consumer.position(partition)
        await broker.set_rules(*ALL)
        assert await next_offset(consumer) == 0


async def test_subscription_is_read_once_the_rule_for_its_group_is_added(broker):
    topic = await new_topic(broker)
    await append(broker, topic)
    await broker.set_rules(rule("all topic"))

    async with consumer_of(broker, in_group=True) as consumer:
        consumer.subscribe(topic)
        with pytest.raises(GroupAuthorizationError):
            await consumer.getmany(timeout_ms=20_000)
        await broker.set_rules(*ALL)
        assert await next_offset(consumer) == 0


@pytest.mark.slow
async def test_member_that_stays_refused_gives_up_its_partitions_and_joins_again(broker):
    topic = await new_topic(broker)

    async with consumer_of(broker, topic, in_group=True, request_timeout_ms=1_500) as consumer:
        await until(consumer.assignment)
        await broker.admin.create_acls([rule("all group", permission=Permission.DENY)])
        await until(lambda: not consumer.assignment())
        await broker.set_rules(*ALL)
        await append(broker, topic)
        assert await next_offset(consumer) == 0


@pytest.mark.slow
async def test_producer_continues_each_time_that_its_rule_returns(broker):
    topic = await new_topic(broker)

    async with Producer(address(broker), **LOGIN) as producer:
        for offset in range(2):
            await broker.admin.create_acls([rule("write topic", permission=Permission.DENY)])
            with pytest.raises(TopicAuthorizationError):
                await producer.send_and_wait(topic, b"refused")
            await broker.set_rules(*ALL)
            assert (await producer.send_and_wait(topic, b"x")).offset == offset
