"""Clients write and read classes through a registry, and its outage makes no record undecodable."""

import asyncio
import json
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from typing import Any, Literal
from uuid import UUID, uuid4

import msgspec
import pydantic
import pytest

from ottla.client import (
    Consumer,
    DeserializationError,
    Job,
    Producer,
    SchemaMismatchError,
    SchemaNotFoundError,
    SchemaRegistry,
    SchemaRegistryError,
    TopicNotLoadedError,
    Worker,
    blocking,
)
from ottla.client.schemas.deriving import avro_schema, json_schema
from ottla.common.schemas import checks
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import CompatibilityLevel, ResolvedSchema, SchemaVersion
from ottla.model.errors import InvalidConfigError
from ottla.v1 import cluster_pb2
from ottla.v1.share_groups_pb2 import Acknowledgement
from tests.client.schemas.fake_registry import ANN, USER
from tests.support.polling import until

pytestmark = pytest.mark.slow


class State(Enum):
    NEW = "new"
    SENT = "sent"


@dataclass
class User:
    name: str
    age: int


@dataclass
class Order:
    id: UUID
    at: datetime
    price: Decimal
    buyer: User
    digest: bytes = b"\xff"
    state: State = State.NEW
    before: State = State.SENT
    due: date | None = None
    note: str | None = "none"
    counts: dict[int, float] = field(default_factory=dict)
    parts: "list[Order]" = field(default_factory=list)


class Payment(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(strict=True)

    order_id: UUID = pydantic.Field(alias="orderId", default_factory=uuid4)
    method: Literal["card", "cash"]
    state: State
    amount: Decimal = Decimal(0)
    tags: tuple[str, ...] = ()


class Event(msgspec.Struct, rename="camel", omit_defaults=True, tag=True):
    user_name: str
    payment: Payment | None = None


AT = datetime(2026, 1, 31, 12, 0, 0, 7, UTC)
PART = Order(UUID(int=1), AT, Decimal("0.5"), User("bob", 4), due=date(2026, 2, 1), note=None)
ORDER = Order(UUID(int=2), AT, Decimal(12), User("ann", 30), counts={1: 0.5}, parts=[PART])
PAYMENT = Payment(method="card", state=State.SENT, tags=("a",))
QUICKLY = {"retry_backoff_ms": 1, "retry_backoff_max_ms": 5}


async def send(cluster, *values, key=None, headers=(), **options):
    async with Producer(cluster.bootstrap, **options) as producer:
        for value in values:
            await producer.send("web", value, key=key, headers=headers, partition=0)


def consumer(cluster, kind=Consumer, **options):
    return kind(
        "web",
        bootstrap_servers=cluster.bootstrap,
        auto_offset_reset="earliest",
        **QUICKLY,
        **options,
    )


async def first(cluster, **options):
    async with consumer(cluster, **options) as reading:
        return await reading.getone()


@pytest.mark.parametrize("schema", ["avro", "json"])
@pytest.mark.parametrize("value", [ORDER, PAYMENT, Event("ann"), Event("bob", PAYMENT), 7, "a"])
async def test_value_round_trips_by_the_schema_of_its_class(advertising, fake, schema, value):
    await send(advertising, value, value_schema=schema)

    assert (await first(advertising)).value.startswith(prefix_of(1))
    assert (await first(advertising, value_type=type(value))).value == value
    assert fake.subjects == {"web-value": [1]}


async def test_protobuf_registers_its_imports_and_is_read_without_the_registry(advertising, fake):
    broker = cluster_pb2.Broker(id=3, host="a")
    await send(advertising, broker, value_schema="protobuf")
    assert "ottla/v1/types.proto" in fake.subjects
    assert (await first(advertising, value_type=dict)).value["host"] == "a"
    fake.failure = 503, b""

    assert (await first(advertising, value_type=cluster_pb2.Broker | None)).value == broker


async def test_key_has_its_own_subject_and_tombstones_stay_null(advertising, fake):
    await send(advertising, None, key="ann", key_schema="avro", value_schema="avro")

    record = await first(advertising, key_type=str, value_type=User)
    assert (record.key, record.value, list(fake.subjects)) == ("ann", None, ["web-key"])


async def test_only_the_first_value_of_a_class_needs_requests(advertising, fake):
    async with Producer(advertising.bootstrap, value_schema="avro") as producer:
        await producer.partitions_for("web")
        with pytest.raises(TopicNotLoadedError, match="send the first record"):
            producer.send_nowait("web", User("a", 1))
        await asyncio.gather(*(producer.send("web", User("a", age)) for age in range(20)))
        producer.send_nowait("web", User("a", 1))

    paths = ["/subjects/web-value", "/subjects/web-value/versions", "/schemas/ids/1"]
    assert [path for _, path, _ in fake.requests] == paths


@pytest.mark.parametrize("schema", ["avro", "json"])
async def test_value_that_contradicts_its_annotations_is_not_sent(advertising, schema):
    with pytest.raises(SchemaMismatchError, match="age"):
        await send(advertising, User("ann", 1), User("ann", "old"), value_schema=schema)


async def test_protobuf_needs_a_message(advertising):
    with pytest.raises(InvalidConfigError, match="the value is a User"):
        await send(advertising, User("ann", 1), value_schema="protobuf")


async def test_latest_registers_nothing_and_follows_a_new_version(advertising, fake):
    async with Producer(advertising.bootstrap, value_schema="latest") as producer:
        with pytest.raises(SchemaNotFoundError, match="'web-value' has no schema"):
            await producer.send("web", User("ann", 30))
        fake.add("web-value", USER)
        await producer.send("web", {"name": "ann", "age": 30})
        fake.add("web-value", {**USER, "fields": USER["fields"][:1]})
        await producer.send("web", {"name": "bob"})

    async with consumer(advertising) as reading:
        values = [(await reading.getone()).value for _ in range(2)]
    assert values == [ANN, prefix_of(2) + b"\6bob"]


async def test_reader_ignores_unknown_fields_and_fills_in_defaults(advertising, fake):
    @dataclass
    class Newer:
        name: str
        city: str = "Prague"

    fake.add("web-value", USER)
    await send(advertising, ANN)

    assert (await first(advertising, value_type=Newer)).value == Newer("ann")


@pytest.mark.parametrize("status", [403, 503])
async def test_renamed_field_waits_for_the_versions_unless_they_are_forbidden(
    advertising, fake, status, caplog
):
    @dataclass
    class Renamed:
        years: int = 0

    fake.add("web-value", USER)
    renamed = {"name": "years", "type": "int", "default": 0, "aliases": ["age"]}
    fake.add("web-value", {**USER, "fields": [renamed]})
    await send(advertising, ANN)
    registry = SchemaRegistry(fake.url)
    await registry.codec(1)
    fake.failure, fake.requests = (status, {"error_code": status * 100 + 1, "message": "no"}), []
    reading = asyncio.create_task(first(advertising, value_type=Renamed, schema_registry=registry))
    await until(lambda: reading.done() or len(fake.requests) > 1)
    fake.failure = None

    assert (await reading).value == Renamed(30 if status == 503 else 0)
    assert ("cannot be followed" in caplog.text) == (status == 403)


async def test_id_in_a_header_is_used(advertising, fake):
    fake.add("web-value", USER)
    await send(advertising, ANN[5:], headers={"__value_schema_id": ANN[:5]})

    assert (await first(advertising, value_type=User)).value == User("ann", 30)


async def test_json_with_a_copied_header_needs_no_registry(advertising, fake):
    await send(advertising, User("ann", 30), headers={"__value_schema_id": prefix_of(9)})

    assert (await first(advertising, value_type=User)).value == User("ann", 30)
    assert not fake.requests


@pytest.mark.parametrize("text", ["\0\0\0\0\7 unknown id", "\0h\0e\0l"])
async def test_text_that_only_looks_framed_stays_text(advertising, text):
    await send(advertising, text)

    assert (await first(advertising, value_type=str)).value == text


@pytest.mark.parametrize("value", [prefix_of(9) + b"x", ANN[:-1]])
async def test_unknown_id_or_damaged_data_is_undecodable(advertising, fake, value):
    fake.add("web-value", USER)
    await send(advertising, value, ANN)

    with pytest.raises(DeserializationError):
        await first(advertising, value_type=User)
    assert (await first(advertising, value_type=User, on_deserialization_error="skip")).offset == 1


async def test_record_with_an_id_is_undecodable_in_a_cluster_without_a_registry(cluster):
    await send(cluster, ANN)

    with pytest.raises(DeserializationError, match="no schema registry"):
        await first(cluster, value_type=User)


async def test_outage_delays_a_record_but_not_other_partitions(trio, fake):
    trio.schema_registry_url, fake.failure = fake.url, (503, b"")
    fake.add("web-value", USER)
    await send(trio, User("before", 1), ANN, User("after", 2))
    async with consumer(trio, value_type=User, on_deserialization_error="skip") as reading:
        assert (await reading.getone()).value.name == "before"
        waiting = asyncio.create_task(reading.getone())
        await until(lambda: len(fake.requests) > 1)
        async with Producer(trio.bootstrap) as producer:
            await producer.send("web", User("other", 3), partition=1)
        assert (await waiting).value.name == "other"

        fake.failure = None

        assert [(await anext(reading)).value.name for _ in range(2)] == ["ann", "after"]


@pytest.mark.parametrize("status", [401, 404])
async def test_lasting_failure_is_raised_and_the_record_is_kept(advertising, fake, status):
    fake.add("web-value", USER)
    fake.failure = status, b""
    await send(advertising, ANN)
    async with consumer(advertising, value_type=User, on_deserialization_error="skip") as reading:
        with pytest.raises(SchemaRegistryError):
            await reading.getone()

        fake.failure = None

        assert (await reading.getone()).value == User("ann", 30)


async def test_another_registry_does_not_get_the_credentials_of_the_cluster(cluster, fake):
    options = {"schema_registry": fake.url, "username": "ann", "password": "x"}

    await send(cluster, User("ann", 30), value_schema="avro", **options)
    await first(cluster, value_type=User, **options)

    assert {authorization for *_, authorization in fake.requests} == {None}


async def test_blocking_clients_use_schemas(advertising):
    def round_trip():
        with blocking.Producer(advertising.bootstrap, value_schema="avro") as producer:
            producer.send("web", ORDER)
        with consumer(advertising, blocking.Consumer, value_type=Order) as reading:
            return reading.getone().value

    assert await asyncio.to_thread(round_trip) == ORDER


def worker(cluster, function):
    options = {"allow_auto_create_topics": False, **QUICKLY}
    return Worker("web", function, bootstrap_servers=cluster.bootstrap, **options)


@pytest.mark.parametrize("in_threads", [False, True])
async def test_job_waits_through_an_outage_without_using_an_attempt(advertising, fake, in_threads):
    seen = []

    def note(user: User, job: Job):
        seen.append((user, job.attempt))

    async def note_async(user: User, job: Job):
        note(user, job)

    fake.add("web-value", USER)
    fake.failure = 503, b""
    await send(advertising, ANN, prefix_of(9))
    async with worker(advertising, note if in_threads else note_async):
        await until(lambda: len(fake.requests) > 1)
        fake.failure = None
        await until(lambda: seen and advertising.share_group.of_type(Acknowledgement.REJECT))

    assert seen == [(User("ann", 30), 1)]


async def test_job_is_returned_while_its_schema_stays_unavailable(advertising, fake, caplog):
    def note(user: User):
        pytest.fail("it has no value")

    fake.failure = 403, b""
    await send(advertising, ANN)
    async with worker(advertising, note):
        await until(lambda: advertising.share_group.of_type(Acknowledgement.RETURN))

    assert not advertising.share_group.of_type(Acknowledgement.REJECT)
    assert "jobs wait for schema 1" in caplog.text


@pytest.mark.parametrize("derive", [avro_schema, json_schema])
def test_new_field_with_a_default_is_backward_compatible(derive):
    earlier = SchemaVersion(1, ResolvedSchema(derive(globals()["User"])))

    @dataclass
    class User:
        name: str
        age: int
        city: str | None = None

    assert not checks.compare(ResolvedSchema(derive(User)), [earlier], CompatibilityLevel.BACKWARD)


def test_default_factory_does_not_make_the_schema_vary():
    assert "default" not in json.loads(avro_schema(Payment).text)["fields"][0]


def test_field_without_an_avro_type_is_named():
    @dataclass
    class Loose:
        extra: dict[str, Any]

    with pytest.raises(InvalidSchemaError, match=r"Loose\.extra has no Avro type"):
        avro_schema(Loose)
