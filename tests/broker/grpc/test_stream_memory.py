"""A partition of a fetch stream takes no more memory than the budget assumes."""

import asyncio
import tracemalloc

import pytest

from ottla.broker.grpc import convert
from ottla.cluster.api.services import FetchLimits
from ottla.model.limits import TOPIC_NAME_CHARACTERS_MAX
from ottla.model.memory_budget import MemoryBudget
from ottla.v1 import log_pb2
from tests.cluster.world import World
from tests.support.polling import until

COUNT = 100


@pytest.fixture
async def world():
    await (world := World()).start()
    yield world
    await world.stop()


@pytest.mark.extended
@pytest.mark.parametrize(
    ("topic", "rack"),
    [("x" * TOPIC_NAME_CHARACTERS_MAX, "east"), ("web", "x" * 200_000)],
    ids=["long topic", "long rack"],
)
async def test_partitions_of_all_streams_fit_into_an_eighth_of_the_memory(world, topic, rack):
    await world.create_topic(topic, partitions=COUNT)
    named = [{"topic": topic, "partition": number} for number in range(COUNT)]
    request = log_pb2.FetchStreamRequest(partitions=named, rack=rack)
    stream = world.fetch.open_stream(FetchLimits(max_wait_ms=0, min_bytes=0, max_bytes=0))
    stream.grant(1)

    tracemalloc.start()
    stream.add(convert.to_fetch(request))
    reading = asyncio.ensure_future(anext(stream.responses(), None))
    await until(lambda: len(world.waiters.reads.armed) == COUNT)
    partition_bytes = tracemalloc.get_traced_memory()[0] / COUNT
    tracemalloc.stop()
    stream.close()
    await reading

    budget = MemoryBudget(1 << 30)
    assert budget.stream_partitions * partition_bytes <= budget.limit_bytes / 8
