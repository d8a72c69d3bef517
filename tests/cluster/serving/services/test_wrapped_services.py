"""Tracing and quotas wrap the produce and fetch services, and change none of their results."""

import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from ottla.cluster.api.services import FetchLimits, PartitionToFetch
from ottla.cluster.serving.services.throttled_records import (
    ThrottledFetchService,
    ThrottledProduceService,
)
from ottla.cluster.serving.services.traced import TracedProduceService
from ottla.model.ids import TopicPartition
from tests.cluster.no_quotas import NoQuotas
from tests.cluster.world import ME, to_append
from tests.support.batches import batch

WEB = TopicPartition("web", 0)
TRACE, PARENT = 0x4BF92F3577B34DA6A3CE929D0E0E4736, 0x00F067AA0BA902B7


@pytest.fixture
def exporter():
    return InMemorySpanExporter()


@pytest.fixture
def traced(world, exporter):
    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    return TracedProduceService(world.produce, provider.get_tracer("test"), broker_id=ME)


@pytest.fixture
def throttled(world):
    return ThrottledProduceService(world.produce, NoQuotas())


def sampled_batch():
    headers = [("traceparent", f"00-{TRACE:032x}-{PARENT:016x}-01".encode())]
    return batch(*[b"value"] * 100, key=b"key", headers=headers)


@pytest.mark.parametrize("configs", [{"cleanup_policy": "compact"}, {"compression_type": "zstd"}])
async def test_append_that_needs_preparing_has_one_span_in_the_trace_of_its_record(
    world, traced, exporter, configs
):
    await world.create_topic("carts", **configs)
    parts = to_append(("carts", 0, sampled_batch()))
    assert traced.begin_produce(parts, acks=-1, timeout_ms=0) is None

    pending = await traced.prepare_and_begin(parts, acks=-1, timeout_ms=0)
    (appended,) = await pending.wait()

    (span,) = exporter.get_finished_spans()
    assert (span.name, span.parent.trace_id, span.parent.span_id) == ("append carts", TRACE, PARENT)
    assert appended.base_offset == 0


async def test_producers_are_described_with_tracing_and_with_quotas(world, traced, throttled):
    await world.appended(batch(producer_id=7, producer_epoch=0, sequence=0))

    for service in (traced, throttled):
        ((producer,),) = service.describe_producers([WEB])
        assert producer.producer_id == 7


async def test_fetch_session_reads_through_the_service_with_quotas(world):
    await world.appended(batch(b"a", b"b"))
    session = ThrottledFetchService(world.fetch, NoQuotas()).open_session()
    session.update([PartitionToFetch(WEB, 0)])

    (fetched,) = await session.fetch(FetchLimits(max_wait_ms=0, min_bytes=0, max_bytes=1_000))
    session.close()

    assert fetched.next_offset == 2
