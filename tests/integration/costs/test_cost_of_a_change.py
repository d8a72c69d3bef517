"""A change of one topic costs the controller, leaders and followers no more beside many others."""

import asyncio
import itertools
from contextlib import AsyncExitStack, suppress
from functools import partial

import pytest

from ottla.client import Admin, NewTopic, Producer
from ottla.client.errors import PartialFailureError
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import ElectionNotNeededError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.testing.broker_process import free_port
from tests.broker.grpc.running_broker import RunningBroker
from tests.integration.costs.meter import Meter, growing_costs
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]

USUAL, MANY = 10, 400
"""Under the meter, the periodic work for 1,000 topics on three brokers takes most of a core."""

_NUMBERS = itertools.count()


async def applied_everywhere(brokers):
    parts = [each.broker._parts for each in brokers]
    offset = max(each.control.applied.image.metadata_offset for each in parts)

    async def has_applied():
        return all(each.control.metadata.image.metadata_offset >= offset for each in parts)

    await until(has_applied)


async def created(creation):
    """If a busy machine costs the brokers their controller, a retry may find the change made."""
    try:
        await creation
    except OttlaError as error:
        errors = error.errors.values() if isinstance(error, PartialFailureError) else [error]
        if not all("an earlier attempt of this call" in str(each) for each in errors):
            raise


async def life_of_a_replicated_topic(brokers, admin):
    name = f"orders-{next(_NUMBERS)}"
    first = TopicPartition(name, 0)

    async def write():
        async with Producer(str(brokers[0].broker.grpc_address)) as producer:
            await producer.send_and_wait(name, b"1")

    async def change_leader():
        (topic,) = await admin.describe_topics([name])
        await admin.reassign({first: topic.partitions[0].replicas[::-1]})
        # The controller may already have elected the preferred leader.
        with suppress(ElectionNotNeededError):
            await admin.elect_leaders([first])

    setting = {ConfigResource.topic(name): [ConfigChange("retention.ms", "60000")]}
    for step in (
        lambda: created(admin.create_topics([NewTopic(name, 1, 3)])),
        write,
        change_leader,
        lambda: created(admin.create_partitions({name: 2})),
        partial(admin.alter_configs, setting),
        partial(admin.delete_topics, [name]),
    ):
        await step()
        await applied_everywhere(brokers)


async def add_topics(brokers, admin, numbers):
    """Add a few at a time: brokers that share an event loop would lose their controller."""
    topics = [NewTopic(f"other-{number}", 1, 3) for number in numbers]
    for first in range(0, len(topics), 50):
        await created(admin.create_topics(topics[first : first + 50]))
        await applied_everywhere(brokers)


async def test_cost_of_a_change_does_not_grow_with_other_topics_on_three_brokers():
    ports = [free_port() for _ in range(3)]
    voters = ",".join(f"{number}@127.0.0.1:{port}" for number, port in enumerate(ports))
    brokers = [
        RunningBroker(
            node__id=str(number),
            controller__quorum__voters=voters,
            grpc__listen=f"127.0.0.1:{port}",
        )
        for number, port in enumerate(ports)
    ]
    async with AsyncExitStack() as stack:
        meter = stack.enter_context(Meter().installed())
        await asyncio.gather(*(each.start() for each in brokers))
        stack.push_async_callback(lambda: asyncio.gather(*(each.end() for each in brokers)))
        admin = await stack.enter_async_context(Admin(f"127.0.0.1:{ports[0]}"))

        found = await growing_costs(
            meter,
            {"life of a topic": partial(life_of_a_replicated_topic, brokers, admin)},
            add=partial(add_topics, brokers, admin),
            before_each=partial(applied_everywhere, brokers),
            counts=(USUAL, MANY),
        )

    assert not found
