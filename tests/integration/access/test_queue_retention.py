"""A user who keeps retention from deleting a topic's records needs a right on that topic."""

import pytest

from ottla.client import Admin, ConfigChange, ConfigResource, Worker
from ottla.model.errors import GroupAuthorizationError, InvalidConfigError, TopicAuthorizationError
from ottla.model.queues import GROUP_DEFAULTS, HELD_TOPICS, KEEP_UNFINISHED
from tests.integration.access.secured_broker import PASSWORD, TOPIC, USER, rule

pytestmark = pytest.mark.asyncio(loop_scope="module")

KEEP = {ConfigResource.group(TOPIC): [ConfigChange(KEEP_UNFINISHED, "true")]}


@pytest.mark.extended
@pytest.mark.parametrize("right", ["create topic", "alter_configs topic"])
async def test_keeping_unfinished_records_needs_a_right_on_the_topic(broker, right):
    address, of_group = str(broker.broker.grpc_address), rule("all group", TOPIC)
    async with Admin(address, username=USER, password=PASSWORD) as admin:
        await broker.set_rules(of_group, rule("read topic"))
        with pytest.raises(TopicAuthorizationError):
            await admin.alter_configs(KEEP)

        await broker.set_rules(of_group, rule(right))
        await admin.alter_configs(KEEP)


async def test_worker_that_may_not_complete_its_queue_does_not_start(broker):
    await broker.set_rules(rule("read group", TOPIC), rule("read topic"))
    address = str(broker.broker.grpc_address)
    worker = Worker(TOPIC, len, bootstrap_servers=address, username=USER, password=PASSWORD)

    with pytest.raises(GroupAuthorizationError, match="would skip and drop jobs"):
        await worker.start()


async def test_worker_of_another_group_needs_that_right_or_an_administrator(broker):
    group = "second-readers"
    await broker.admin.alter_configs(
        {ConfigResource.group(group): [ConfigChange(*each) for each in GROUP_DEFAULTS.items()]}
    )
    await broker.set_rules(rule("all group", group), rule("read topic"))
    login = {"username": USER, "password": PASSWORD, "group_id": group}
    address = str(broker.broker.grpc_address)
    with pytest.raises(InvalidConfigError, match=f"add that topic to .* {HELD_TOPICS}"):
        await Worker(TOPIC, len, bootstrap_servers=address, **login).start()

    held = {ConfigResource.group(group): [ConfigChange(HELD_TOPICS, TOPIC)]}
    await broker.admin.alter_configs(held)

    async with Worker(TOPIC, len, bootstrap_servers=address, **login):
        pass
