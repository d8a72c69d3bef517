"""The quotas of the nearest entity count for a client, key by key, and say who shares the rate."""

import asyncio

import pytest

from ottla.cluster.serving.services.client_rates import Quota, QuotaWindows
from ottla.cluster.serving.services.quotas import BrokerQuotasService, quota_for
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.image import DEFAULT_ENTITY, ClusterImage, QuotaEntity
from tests.broker.grpc.fakes import FixedClock

PRODUCER, CONSUMER = "producer_byte_rate", "consumer_byte_rate"

OF_BOTH = QuotaEntity("ann", "app")
NEAREST_FIRST = [
    (QuotaEntity("ann", "app"), OF_BOTH),
    (QuotaEntity("ann", DEFAULT_ENTITY), OF_BOTH),
    (QuotaEntity("ann"), QuotaEntity("ann")),
    (QuotaEntity(DEFAULT_ENTITY, "app"), OF_BOTH),
    (QuotaEntity(DEFAULT_ENTITY, DEFAULT_ENTITY), OF_BOTH),
    (QuotaEntity(DEFAULT_ENTITY), QuotaEntity("ann")),
    (QuotaEntity(client_id="app"), QuotaEntity(client_id="app")),
    (QuotaEntity(client_id=DEFAULT_ENTITY), QuotaEntity(client_id="app")),
]


def image(quotas: dict[QuotaEntity, dict[str, float]]) -> ClusterImage:
    return ClusterImage(cluster_id="c", client_quotas=quotas)


class Metadata:
    def __init__(self, quotas: dict[QuotaEntity, dict[str, float]]) -> None:
        self.image = image(quotas)


@pytest.mark.parametrize("present", range(len(NEAREST_FIRST)))
def test_nearest_entity_with_a_quota_counts(present: int) -> None:
    quotas = {
        entity: {PRODUCER: float(rate)}
        for rate, (entity, _) in enumerate(NEAREST_FIRST, start=1)
        if rate > present
    }

    found = quota_for(quotas, "ann", "app", PRODUCER)

    assert found == Quota(float(present + 1), NEAREST_FIRST[present][1])


def test_two_rates_may_come_from_two_entities() -> None:
    quotas = {
        QuotaEntity("ann"): {CONSUMER: 1.0},
        QuotaEntity(client_id="app"): {CONSUMER: 2.0, PRODUCER: 3.0},
    }

    consumer = quota_for(quotas, "ann", "app", CONSUMER)
    producer = quota_for(quotas, "ann", "app", PRODUCER)

    assert (consumer, producer) == (
        Quota(1.0, QuotaEntity("ann")),
        Quota(3.0, QuotaEntity(client_id="app")),
    )


@pytest.mark.parametrize(
    "entity", [QuotaEntity("bob"), QuotaEntity(client_id="other"), QuotaEntity("bob", "app")]
)
def test_quotas_of_others_do_not_count(entity: QuotaEntity) -> None:
    assert quota_for({entity: {PRODUCER: 1.0}}, "ann", "app", PRODUCER) is None


def test_there_is_no_rate_without_quotas() -> None:
    service = BrokerQuotasService(
        Metadata({}), windows=QuotaWindows(samples=11, size_ms=1_000), clock=FixedClock()
    )

    assert (service.producer_rate("ann", "app", ()), service.consumer_rate("ann", "app", ())) == (
        None,
        None,
    )


def test_producing_and_consuming_have_rates_of_their_own() -> None:
    service = BrokerQuotasService(
        Metadata({QuotaEntity("ann"): {PRODUCER: 100.0, CONSUMER: 100.0}}),
        windows=QuotaWindows(samples=2, size_ms=1_000),
        clock=FixedClock(),
    )
    producer, consumer = (
        service.producer_rate("ann", "x", ()),
        service.consumer_rate("ann", "x", ()),
    )
    assert producer is not None
    assert consumer is not None

    producer.spend([("orders", 200)])

    assert (producer.wait_ms(), consumer.wait_ms()) == (1_000, 0)


def quotas_service(quotas: dict[QuotaEntity, dict[str, float]]) -> BrokerQuotasService:
    windows = QuotaWindows(samples=2, size_ms=1_000)
    return BrokerQuotasService(Metadata(quotas), windows=windows, clock=FixedClock())


def test_clients_share_the_rate_of_a_prefix_of_topics() -> None:
    service = quotas_service({QuotaEntity(topic_prefix="shop."): {PRODUCER: 100.0}})
    ann = service.producer_rate("ann", "a", ["shop.orders"])
    bob = service.producer_rate("bob", "b", ["shop.returns", "web"])
    assert ann is not None
    assert bob is not None

    ann.spend([("shop.orders", 200)])
    bob.spend([("web", 10_000)])

    assert bob.wait_ms() == 1_000
    assert service.producer_rate("bob", "b", ["web"]) is None


def test_longest_prefix_counts() -> None:
    service = quotas_service(
        {
            QuotaEntity(topic_prefix="shop."): {PRODUCER: 100.0},
            QuotaEntity(topic_prefix="shop.orders"): {PRODUCER: 1_000.0},
        }
    )

    rate = service.producer_rate("ann", "a", ["shop.orders-eu"])

    assert rate is not None
    assert rate.portion_bytes == 1_000


def test_topics_and_client_hold_a_request_back_together() -> None:
    service = quotas_service(
        {
            QuotaEntity("ann"): {PRODUCER: 1_000.0},
            QuotaEntity(topic_prefix="shop."): {PRODUCER: 100.0},
        }
    )
    rate = service.producer_rate("ann", "a", ["shop.orders"])
    assert rate is not None

    rate.spend([("shop.orders", 150), ("web", 1_500)])

    assert rate.wait_ms() == 650
    assert rate.portion_bytes == 100


def test_time_of_requests_is_a_share_of_the_broker() -> None:
    service = quotas_service({QuotaEntity("ann"): {"request_percentage": 10.0}})
    rate = service.time_rate("ann", "a")
    assert rate is not None

    rate.spend(150_000)  # 150 ms, where a second and its idle predecessor have 200
    assert rate.wait_ms() == 500
    rate.spend(10_000_000)

    assert rate.wait_ms() == 1_000, "a window at most"


@pytest.mark.parametrize("entity", [QuotaEntity(ip="10.0.0.1"), QuotaEntity(ip=DEFAULT_ENTITY)])
def test_each_address_has_its_rate_of_connections(entity: QuotaEntity) -> None:
    service = quotas_service({entity: {"connection_creation_rate": 1.0}})
    rate = service.connection_rate("10.0.0.1")
    assert rate is not None

    rate.spend(2)

    assert rate.wait_ms() == 1_000
    other = service.connection_rate("10.0.0.2")
    assert other is None or other.wait_ms() == 0


@pytest.mark.parametrize(
    ("stored", "client"), [("0:0:0:0:0:0:0:1", "::1"), ("10.0.0.1", "::ffff:10.0.0.1")]
)
def test_quota_of_an_address_applies_in_any_spelling(stored: str, client: str) -> None:
    service = quotas_service({QuotaEntity(ip=stored): {"connection_creation_rate": 1.0}})

    assert service.connection_rate(client) is not None


def test_user_has_a_number_of_connections() -> None:
    service = quotas_service({QuotaEntity(DEFAULT_ENTITY): {"max_connections": 3.0}})

    assert service.connections_max("ann") == 3
    assert quotas_service({}).connections_max("ann") is None


async def queued(service: BrokerQuotasService, size_bytes: int) -> asyncio.Task[None]:
    task = asyncio.create_task(service.producer_rate("ann", "a", ()).wait_turn([("t", size_bytes)]))
    await asyncio.sleep(0)
    return task


async def test_write_is_rejected_while_earlier_ones_wait_for_more_than_all_windows() -> None:
    service = quotas_service({QuotaEntity("ann"): {PRODUCER: 100.0}})
    saved_up, first, second, third = [await queued(service, size) for size in (100, 200, 200, 1)]

    assert (saved_up.done(), first.done(), second.done()) == (True, False, False)
    with pytest.raises(ThrottlingQuotaExceededError, match="retry in 2000 ms"):
        await third
    first.cancel()
    second.cancel()


async def test_write_that_is_cancelled_while_it_waits_costs_nothing() -> None:
    service = quotas_service({QuotaEntity("ann"): {PRODUCER: 100.0}})
    abandoned = await queued(service, 1_000)

    abandoned.cancel()
    await asyncio.wait([abandoned])

    assert (await queued(service, 100)).done()


def test_client_without_the_right_to_write_cannot_use_up_the_rate_of_a_prefix() -> None:
    service = BrokerQuotasService(
        Metadata({QuotaEntity(topic_prefix="shop."): {PRODUCER: 100.0}}),
        windows=QuotaWindows(samples=2, size_ms=1_000),
        clock=FixedClock(),
        may_write=lambda topic: topic == "shop.public",
    )

    assert service.producer_rate("eve", "a", ["shop.orders"]) is None
    assert service.producer_rate("eve", "a", ["shop.public"]) is not None
