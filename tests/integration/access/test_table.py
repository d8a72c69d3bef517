"""Every request, gRPC method and HTTP route is served only with the rights that it requires.

Each is tried with no right, with each single right, with every right on other names, and with
every right except a required one. If it requires several, it is also tried with all of them, and
with each replaced by every other right. A request, method or route without a row fails a test.

A request that carries records also needs a row with an *entrance*. Each entrance keeps clients out
of internal topics, applies their quotas, and rejects oversized requests without keeping memory.
"""

import asyncio
import importlib
import random
import re
import statistics
import sys
import time
from collections import defaultdict

import pytest
import pytest_asyncio

from ottla.client import Keys
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.catalogue import APIS
from ottla.model.image import QuotaEntity
from ottla.model.limits import MIB
from ottla.model.topic_names import INTERNAL_TOPICS, SCHEDULED_RECORDS
from tests.broker.http.port.clients import until
from tests.integration.access.console_rows import CONSOLE_ROWS
from tests.integration.access.grpc_rows import BETWEEN_BROKERS, GRPC_ROWS, METHODS
from tests.integration.access.http_key_rows import HTTP_KEY_ROWS
from tests.integration.access.http_rows import HTTP_ROWS, served_routes
from tests.integration.access.kafka_rows import BEFORE_LOGIN, KAFKA_ROWS, served_versions
from tests.integration.access.key_rows import KEY_ROWS
from tests.integration.access.limited_broker import LimitedBroker
from tests.integration.access.record_rows import RECORD_ROWS, end_offset, kafka_produce
from tests.integration.access.rights import EVERYTHING, Holding
from tests.integration.access.secured_broker import (
    INDEXED,
    KEY,
    PASSWORD,
    SECRET,
    TOPIC,
    USER,
    rule,
)
from tests.tools.console.browser import routes_of

pytestmark = pytest.mark.asyncio(loop_scope="module")

ENTRANCE_ROWS = [*RECORD_ROWS, *KEY_ROWS, *HTTP_KEY_ROWS]

ROWS = defaultdict(dict)
for _row in (*KAFKA_ROWS, *GRPC_ROWS, *CONSOLE_ROWS, *HTTP_ROWS, *ENTRANCE_ROWS):
    for _held in _row.holdings():
        assert ROWS[_held].setdefault(_row.name, _row) is _row, f"two rows are named {_row.name}"

HOLDINGS = sorted(ROWS, key=lambda held: (len(held.allowed), str(held)))

ENTRANCES = {row.name: row.entrance for row in ENTRANCE_ROWS if row.entrance}
WRITERS = [name for name, entrance in ENTRANCES.items() if entrance.write]
READERS = [name for name, entrance in ENTRANCES.items() if entrance.read]

RATE, RECORD = 10_000, SECRET.encode().ljust(4_000)
"""The quota allows one such record per 0.4 s."""


@pytest.fixture(scope="module")
def settings():
    """With one window, a client saves nothing up."""
    return {"quota.window.num": "1"}


@pytest.mark.extended
async def test_every_kafka_request_has_a_row(broker):
    assert {row.request for row in KAFKA_ROWS} | BEFORE_LOGIN == set(await served_versions(broker))


async def test_every_grpc_method_has_a_row():
    assert {row.request for row in (*GRPC_ROWS, *KEY_ROWS)} == set(METHODS) - BETWEEN_BROKERS


async def test_every_console_route_has_a_row(broker):
    assert {row.request for row in CONSOLE_ROWS} == routes_of(broker.console)


async def test_every_route_of_the_http_api_has_a_row(broker):
    assert {row.request for row in (*HTTP_ROWS, *HTTP_KEY_ROWS)} == await served_routes(broker)


def kafka_has_records(kind):
    return any(
        kafka_has_records(field.kind) if isinstance(field.kind, type) else field.kind == "records"
        for field in kind.FIELDS
    )


def grpc_has_records(message):
    return any(
        field.name in {"batches", "headers"}
        or (field.message_type is not None and grpc_has_records(field.message_type))
        for field in message.fields
    )


def carries_records(request):
    if request in METHODS:
        return any(
            map(grpc_has_records, (METHODS[request].input_type, METHODS[request].output_type))
        )
    if request not in ApiKey.__members__:
        return re.search("/v1/topics/|/records|/dead-letters", request) is not None
    api = APIS[ApiKey[request]]
    module = importlib.import_module(f"ottla.common.wire.messages.{api.module}")
    return any(
        kafka_has_records(getattr(module, api.name + end)) for end in ("Request", "Response")
    )


async def test_every_request_that_carries_records_has_an_entrance_with_a_limit():
    requests = {row.request for rows in ROWS.values() for row in rows.values()}
    limited = {row.request for row in ENTRANCE_ROWS if row.entrance and row.entrance.oversized}
    # These move one chunk for a user who may alter the cluster, so no quota applies.
    repairs = {"Archives.CheckArchive", "Archives.ReadReplica"}

    assert limited | repairs == set(filter(carries_records, requests))


def case(held):
    """Single rights and their combinations are most of the table, so ``make slow`` runs them."""
    return pytest.param(
        held, id=str(held), marks=[pytest.mark.slow] * (len(held.allowed) in (1, 2, 3))
    )


@pytest.mark.parametrize("held", [case(held) for held in HOLDINGS])
async def test_user_is_served_exactly_what_its_rights_allow(broker, held):
    await broker.grant(held)

    wrong = {
        name: "served" if is_served else "rejected"
        for name, row in ROWS[held].items()
        if (is_served := await row.is_served(broker)) != row.allows(held)
    }

    assert not wrong, wrong


async def grant_everything(broker):
    """Also on the internal topics, which exist afterwards."""
    await broker.grant(Holding(EVERYTHING))
    await broker.admin.create_acls([rule("all topic", "__")])
    headers = [("schedule.topic", TOPIC.encode()), ("schedule.delay.ms", b"3600000")]
    await broker.store(SCHEDULED_RECORDS, SECRET.encode(), headers)


@pytest.mark.extended
@pytest.mark.parametrize("name", WRITERS)
async def test_no_right_lets_a_client_write_to_an_internal_topic(broker, name):
    await grant_everything(broker)

    reasons = {topic: await ENTRANCES[name].write(broker, topic, b"1") for topic in INTERNAL_TOPICS}

    assert all(
        re.search("internal|schedule.topic|super.users", each) for each in reasons.values()
    ), reasons


@pytest.mark.extended
@pytest.mark.parametrize("name", READERS)
async def test_no_right_lets_a_client_read_scheduled_records(broker, name):
    await grant_everything(broker)

    assert SECRET not in await ENTRANCES[name].read(broker, SCHEDULED_RECORDS)


@pytest_asyncio.fixture(loop_scope="module")
async def throttled(broker, name, owner):
    """Yield a topic on which the entrance has a quota; unlimited, it has been used once."""
    await grant_everything(broker)
    entrance, topic = ENTRANCES[name], broker.unused_topic_name()
    await broker.create_topic(topic, entrance.topic_configs)
    if entrance.write:
        assert not await entrance.write(broker, topic, RECORD)
    else:
        await broker.store(topic, RECORD, key=KEY)
        assert SECRET in await entrance.read(broker, topic)
    entity = QuotaEntity(**{owner: USER if owner == "user" else topic})
    keys = ("producer_byte_rate", "consumer_byte_rate")
    await broker.admin.alter_quotas(entity, dict.fromkeys(keys, RATE))
    yield topic
    await broker.admin.alter_quotas(entity, dict.fromkeys(keys))


def with_owners(names):
    return [(name, owner) for name in names for owner in ENTRANCES[name].quota_owners]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "owner"), with_owners(WRITERS))
async def test_records_are_stored_no_faster_than_the_quota_allows(broker, name, throttled):
    """The client sends three records at once, so a delay of only the responses does not do."""
    offsets_per_write = max(1, await end_offset(broker, throttled))  # a transaction has a marker
    entrance, began_s = ENTRANCES[name], time.monotonic()

    async def write_three():
        values = [random.randbytes(len(RECORD) // 2).hex().encode() for _ in range(3)]
        writes = [entrance.write(broker, throttled, value) for value in values]
        if entrance.is_serial:
            return [await write for write in writes]
        return await asyncio.gather(*writes)

    writing = asyncio.create_task(write_three())
    while not writing.done() and await end_offset(broker, throttled) <= 3 * offsets_per_write:  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    stored_after_s = time.monotonic() - began_s

    assert not any(await writing)
    assert stored_after_s >= len(RECORD) / RATE


@pytest.mark.slow
@pytest.mark.parametrize(("name", "owner"), with_owners(READERS))
async def test_records_are_read_no_faster_than_the_quota_allows(broker, name, throttled):
    began_s = time.monotonic()

    for _ in range(2):
        assert SECRET in await ENTRANCES[name].read(broker, throttled)

    assert time.monotonic() - began_s >= 0.95 * len(RECORD) / RATE


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def limited():
    broker = LimitedBroker({})
    await broker.start()
    await grant_everything(broker)
    yield broker
    await broker.stop()


@pytest.mark.integration
@pytest.mark.faults
@pytest.mark.timeout(600)
@pytest.mark.skipif(sys.platform != "linux", reason="other systems do not limit address space")
@pytest.mark.parametrize("name", ENTRANCES)
async def test_200_oversized_requests_are_rejected_within_512_mib(limited, name):
    """Each limit gets enough of them to exceed the 40 MiB twice if they stayed in memory."""
    before_bytes = limited.resident_bytes()
    first, *others = ENTRANCES[name].oversized
    counts = {first: 200 - 20 * len(others)} | dict.fromkeys(others, 20)

    for oversized, count in counts.items():
        seconds = []
        for _ in range(count):
            began_s = time.monotonic()
            reason = await oversized.send(limited)
            seconds.append(time.monotonic() - began_s)
            assert re.search(oversized.reason, reason, re.DOTALL), (oversized.limit, reason[:500])
        assert statistics.median(seconds) < 2, oversized.limit

    await until(lambda: limited.resident_bytes() < before_bytes + 40 * MIB)
    assert "MemoryError" not in limited.process.stderr()
    assert not await kafka_produce(limited, TOPIC, b"1")


@pytest.mark.integration
@pytest.mark.faults
@pytest.mark.skipif(sys.platform != "linux", reason="other systems do not limit address space")
async def test_600_concurrent_reads_of_a_large_value_by_key_fit_512_mib(limited):
    topic = await limited.topic_like(TOPIC, INDEXED)
    options = {"username": USER, "password": PASSWORD, "request_timeout_ms": 120_000}
    async with Keys(topic, limited.address, value_deserializer=len, **options) as keys:
        await keys.put("large", bytes(1_000_000))

        found = await asyncio.gather(*(keys.get("large") for _ in range(600)))

    assert {each.value for each in found} == {1_000_000}
    assert "MemoryError" not in limited.process.stderr()
