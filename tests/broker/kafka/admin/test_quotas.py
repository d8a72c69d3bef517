"""Quotas of clients are set, described and refused as Kafka does it."""

import pytest

from ottla.common.wire.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    OpData,
    RequestEntityData,
    RequestEntryData,
)
from ottla.common.wire.messages.describe_client_quotas import (
    ComponentData,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
)
from tests.broker.kafka.admin.server import AdminServer

Entity = dict[str, str | None]

UNSUPPORTED_VERSION, INVALID_REQUEST = 35, 42
EXACT, DEFAULT, ANY = range(3)
P, C = "producer_byte_rate", "consumer_byte_rate"


def entry(entity: Entity, **quotas: float | None) -> RequestEntryData:
    return RequestEntryData(
        entity=[
            RequestEntityData(entity_type=kind, entity_name=name) for kind, name in entity.items()
        ],
        ops=[
            OpData(key=key, value=value or 0.0, remove=value is None)
            for key, value in quotas.items()
        ],
    )


async def alter(
    kafka_server: AdminServer, *entries: RequestEntryData, validate_only: bool = False
) -> list[int]:
    request = AlterClientQuotasRequest(entries=list(entries), validate_only=validate_only)
    response = await kafka_server.ask(request, AlterClientQuotasResponse)
    for requested, answer in zip(entries, response.entries, strict=True):
        assert [(e.entity_type, e.entity_name) for e in answer.entity] == [
            (e.entity_type, e.entity_name) for e in requested.entity
        ]
    return [answer.error_code for answer in response.entries]


async def described(
    kafka_server: AdminServer, *components: tuple[str, int, str | None], strict: bool = False
) -> list[tuple[Entity, dict[str, float]]]:
    response = await describe(kafka_server, *components, strict=strict)
    assert response.error_code == 0, response.error_message
    return [
        (
            {part.entity_type: part.entity_name for part in found.entity},
            {value.key: value.value for value in found.values},
        )
        for found in response.entries or ()
    ]


async def describe(
    kafka_server: AdminServer, *components: tuple[str, int, str | None], strict: bool = False
) -> DescribeClientQuotasResponse:
    request = DescribeClientQuotasRequest(
        components=[
            ComponentData(entity_type=kind, match_type=match_type, match=match)
            for kind, match_type, match in components
        ],
        strict=strict,
    )
    return await kafka_server.ask(request, DescribeClientQuotasResponse)


async def test_quotas_are_set_changed_and_removed(kafka_server: AdminServer) -> None:
    ann: Entity = {"user": "ann"}
    assert await alter(kafka_server, entry(ann, **{P: 100.0, C: 200.0})) == [0]
    assert await alter(kafka_server, entry(ann, **{P: 300.0, C: None})) == [0]

    assert await described(kafka_server) == [(ann, {P: 300.0})]
    assert await alter(kafka_server, entry(ann, **{P: None})) == [0]
    assert await described(kafka_server) == []


async def test_validation_sets_nothing(kafka_server: AdminServer) -> None:
    assert await alter(kafka_server, entry({"user": "ann"}, **{P: 1.0}), validate_only=True) == [0]

    assert await described(kafka_server) == []


@pytest.mark.parametrize(
    ("entity", "quotas"),
    [
        ({}, {P: 1.0}),
        ({"ip": "127.0.0.1"}, {P: 1.0}),
        ({"group": "g"}, {P: 1.0}),
        ({"user": ""}, {P: 1.0}),
        ({"user": "x" * 1_001}, {P: 1.0}),
        ({"ip": "127.0.0.1", "user": "ann"}, {"connection_creation_rate": 1.0}),
        ({"user": "ann"}, {"connection_creation_rate": 1.0}),
        ({"user": "ann"}, {"no_such": 1.0}),
        ({"user": "ann"}, {P: -1.0}),
        ({"user": "ann"}, {P: 0.5}),
        ({"user": "ann"}, {P: float("nan")}),
        ({"user": "ann"}, {P: float("inf")}),
        ({"user": "ann"}, {P: 1.0, C: 0.5}),
    ],
)
async def test_quota_that_cannot_be_is_refused_and_spoils_no_other(
    kafka_server: AdminServer, entity: Entity, quotas: dict[str, float]
) -> None:
    good: Entity = {"client-id": "app"}

    codes = await alter(kafka_server, entry(entity, **quotas), entry(good, **{P: 5.0}))

    assert codes == [INVALID_REQUEST, 0]
    assert await described(kafka_server) == [(good, {P: 5.0})]


async def test_entity_that_is_named_twice_is_refused(kafka_server: AdminServer) -> None:
    ann = entry({"user": "ann"}, **{P: 1.0})

    assert await alter(kafka_server, ann, ann) == [INVALID_REQUEST] * 2


async def test_key_that_is_named_twice_is_refused(kafka_server: AdminServer) -> None:
    twice = entry({"user": "ann"}, **{P: 1.0})
    twice.ops *= 2

    assert await alter(kafka_server, twice) == [INVALID_REQUEST]


ENTITIES: list[Entity] = [
    {"user": "ann"},
    {"user": None},
    {"client-id": "app"},
    {"user": "ann", "client-id": "app"},
    {"user": "ann", "client-id": None},
]


@pytest.mark.parametrize(
    ("components", "strict", "found"),
    [
        ((), False, [0, 1, 2, 3, 4]),
        ((), True, []),
        ((("user", EXACT, "ann"),), False, [0, 3, 4]),
        ((("user", EXACT, "ann"),), True, [0]),
        ((("user", DEFAULT, None),), False, [1]),
        ((("user", ANY, None),), True, [0, 1]),
        ((("client-id", ANY, None),), False, [2, 3, 4]),
        ((("user", EXACT, "ann"), ("client-id", DEFAULT, None)), True, [4]),
        ((("user", EXACT, "bob"),), False, []),
        ((("ip", ANY, None),), False, []),
    ],
)
async def test_filter_lets_through_what_it_names(
    kafka_server: AdminServer,
    components: tuple[tuple[str, int, str | None], ...],
    *,
    strict: bool,
    found: list[int],
) -> None:
    await alter(kafka_server, *(entry(entity, **{P: 1.0}) for entity in ENTITIES))

    entities = [entity for entity, _ in await described(kafka_server, *components, strict=strict)]

    assert entities == [ENTITIES[number] for number in found]


@pytest.mark.parametrize(
    ("components", "code"),
    [
        ((("user", EXACT, None),), INVALID_REQUEST),
        ((("user", DEFAULT, "ann"),), INVALID_REQUEST),
        ((("user", ANY, "ann"),), INVALID_REQUEST),
        ((("user", 3, None),), INVALID_REQUEST),
        ((("user", ANY, None), ("user", DEFAULT, None)), INVALID_REQUEST),
        ((("user", ANY, None), ("ip", ANY, None)), INVALID_REQUEST),
        ((("", ANY, None),), INVALID_REQUEST),
        ((("group", ANY, None),), UNSUPPORTED_VERSION),
    ],
)
async def test_filter_that_is_none_is_refused(
    kafka_server: AdminServer, components: tuple[tuple[str, int, str | None], ...], code: int
) -> None:
    response = await describe(kafka_server, *components)

    assert response.error_code == code
    assert response.error_message
