"""Creating a queue completes what is missing, and keeps what an operator has set."""

import asyncio
from uuid import uuid4

import pytest

from ottla.client import (
    Admin,
    ConfigChange,
    ConfigOperation,
    ConfigResource,
    NewTopic,
    Producer,
    Worker,
)
from ottla.client.admin.queue_creation import own_configs
from ottla.model.errors import (
    InvalidConfigError,
    InvalidRequestError,
    InvalidTopicError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.queues import DEAD_LETTER_DEFAULTS, GROUP_DEFAULTS
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.slow]

LIMIT = "share.delivery.count.limit"


@pytest.fixture
def name():
    return f"jobs-{uuid4().hex[:8]}"


@pytest.fixture
async def admin(ottla_shared_broker):
    async with Admin(ottla_shared_broker.grpc) as admin:
        yield admin


async def test_concurrent_calls_create_one_complete_queue(admin, name):
    await asyncio.gather(*(admin.create_queue(name, partitions=2) for _ in range(4)))

    assert len((await admin.describe_topics([name]))[0].partitions) == 2
    assert await own_configs(admin, ConfigResource.topic(f"dlq.{name}")) == DEAD_LETTER_DEFAULTS
    assert await own_configs(admin, ConfigResource.group(name)) == GROUP_DEFAULTS | {
        "errors.deadletterqueue.topic.name": f"dlq.{name}",
        "share.retention.keep.unfinished": "true",
    }


async def test_second_call_keeps_changed_and_deleted_settings(admin, name):
    group, letters = ConfigResource.group(name), ConfigResource.topic(f"dlq.{name}")
    assert await admin.create_queue(name)
    unset = ConfigChange("share.retry.backoff.ms", operation=ConfigOperation.DELETE)
    await admin.alter_configs(
        {group: [ConfigChange(LIMIT, "3"), unset], letters: [ConfigChange("retention.ms", "5000")]}
    )
    before = [await own_configs(admin, each) for each in (group, letters)]

    assert not await admin.create_queue(name, configs={LIMIT: "7"})
    assert [await own_configs(admin, each) for each in (group, letters)] == before


async def test_existing_topics_and_settings_are_completed(admin, name):
    group, letters = ConfigResource.group(name), ConfigResource.topic(f"dlq.{name}")
    await admin.create_topics(
        [NewTopic(name), NewTopic(letters.name, configs={"retention.ms": "5000"})]
    )
    await admin.alter_configs({group: [ConfigChange(LIMIT, "3")]})

    assert await admin.create_queue(name)

    assert (GROUP_DEFAULTS | {LIMIT: "3"}).items() <= (await own_configs(admin, group)).items()
    assert await own_configs(admin, letters) == DEAD_LETTER_DEFAULTS | {"retention.ms": "5000"}


@pytest.mark.parametrize("prefix", ["", "dlq."])
async def test_missing_topic_is_created_by_the_next_call(admin, name, prefix):
    await admin.create_queue(name)
    await admin.delete_topics([prefix + name])

    assert await admin.create_queue(name)
    assert prefix + name in await admin.list_topics()


@pytest.mark.parametrize("configs", [{LIMIT: "0"}, {"retention.ms": "long"}])
async def test_invalid_setting_creates_nothing(admin, name, configs):
    with pytest.raises(InvalidConfigError):
        await admin.create_queue(name, configs=configs)

    assert [each for each in await admin.list_topics() if name in each] == []
    assert await own_configs(admin, ConfigResource.group(name)) == {}


async def test_name_of_a_consumer_group_is_rejected(admin, name, ottla_topic):
    await admin.alter_group_offsets(name, {TopicPartition(ottla_topic, 0): 0})

    with pytest.raises(InvalidRequestError, match="is a consumer group"):
        await admin.create_queue(name)


async def test_name_too_long_for_the_dead_letter_topic_is_rejected(admin):
    with pytest.raises(InvalidTopicError, match="at most"):
        await admin.create_queue("x" * 247)


async def test_worker_with_its_own_group_runs_waiting_jobs_and_keeps_failed_ones(
    admin, name, ottla_topic, ottla_shared_broker
):
    address = ottla_shared_broker.grpc
    async with Producer(address) as producer:
        await producer.send_and_wait(ottla_topic, b"waiting")

    async with Worker(
        ottla_topic, lambda _, job: job.reject("no"), bootstrap_servers=address, group_id=name
    ):
        await until(lambda: admin.dead_letters(name), interval_s=0.05)

    assert [each.value for each in await admin.dead_letters(name)] == [b"waiting"]
    assert await own_configs(admin, ConfigResource.group(name)) == GROUP_DEFAULTS | {
        "errors.deadletterqueue.topic.name": f"dlq.{name}",
        "share.retention.topics": ottla_topic,
    }
    assert name not in await admin.list_topics()


async def test_worker_with_its_own_group_creates_nothing_for_a_missing_topic(
    admin, name, ottla_shared_broker
):
    worker = Worker("misspelt", len, bootstrap_servers=ottla_shared_broker.grpc, group_id=name)

    with pytest.raises(UnknownTopicOrPartitionError):
        await worker.start()

    assert f"dlq.{name}" not in await admin.list_topics()
