"""Error codes that the ``rights`` suite of ``make compat`` has seen from Apache Kafka 4.4.0."""

from types import SimpleNamespace
from uuid import UUID

import pytest

from compat import expectations
from compat.rights.comparison import Difference, differences
from compat.rights.deliberate import DELIBERATE, deliberate
from compat.rights.messages import outcome
from compat.rights.probes import BEFORE_LOGIN, USES, probes
from tests.integration.access.grpc_rows import call
from tests.integration.access.grpc_rows import error_codes as grpc_codes
from tests.integration.access.kafka_rows import (
    NO_ID,
    UNKNOWN_PRODUCER,
    error_codes,
    send,
    served_versions,
)
from tests.integration.access.rights import EVERYTHING, Holding, holding
from tests.integration.access.secured_broker import MISSING_TOPIC, TOPIC, exchange, rule

pytestmark = pytest.mark.asyncio(loop_scope="module")

OFFSETS = "__consumer_offsets"
CREATING = {"topic_id": NO_ID, "allow_auto_topic_creation": True}
BY_ID = [
    ("PRODUCE", 13, {"transactional_id": None}),
    ("FETCH", 18, {}),
    ("METADATA", 13, {"name": None}),
    ("DELETE_TOPICS", 6, {"name": None}),
    ("OFFSET_COMMIT", 10, {}),
    ("OFFSET_FETCH", 10, {}),
]


async def codes(broker, key, version, **values):
    return set(error_codes(await send(broker, key, version, **values))) - {0}


@pytest.mark.extended
@pytest.mark.parametrize(("key", "version", "values"), BY_ID, ids=[each[0] for each in BY_ID])
async def test_id_of_a_hidden_topic_is_rejected_without_its_name(broker, key, version, values):
    await broker.grant(holding("all group"))

    response = await send(broker, key, version, **values)

    assert set(error_codes(response)) - {0} == {29}
    assert TOPIC not in repr(response)


async def test_write_by_id_does_not_need_describe(broker):
    await broker.grant(Holding(EVERYTHING, denied=frozenset({"describe topic"})))

    assert not await codes(broker, "PRODUCE", 13, transactional_id=None)


async def test_missing_topic_that_may_not_be_created_is_forbidden(broker):
    await broker.grant(holding("write topic"))

    assert await codes(broker, "METADATA", 9, name=MISSING_TOPIC, **CREATING) == {29}


async def test_missing_topic_is_unknown_to_a_client_that_creates_none(broker):
    await broker.grant(holding("write topic"))

    assert await codes(broker, "METADATA", 9, name=MISSING_TOPIC) == {3}


async def test_missing_topic_stays_unknown_to_grpc_clients_which_wait_for_it(broker):
    await broker.grant(holding("write topic"))

    response = await call(
        broker, "Cluster.GetMetadata", topics=[MISSING_TOPIC], allow_auto_creation=True
    )

    assert list(grpc_codes(response)) == [3]


async def test_each_missing_topic_is_created_by_its_own_rights(broker):
    await broker.set_rules(rule("write topic"), rule("all topic", "shop."))
    names = [TOPIC, MISSING_TOPIC, "shop.new"]

    await call(broker, "Cluster.GetMetadata", topics=names, allow_auto_creation=True)

    assert [await broker.was_created(name) for name in names[1:]] == [False, True]


@pytest.mark.parametrize(
    ("key", "version", "values", "code"),
    [
        ("TXN_OFFSET_COMMIT", 5, {}, 53),
        ("TXN_OFFSET_COMMIT", 6, {"topic_id": UUID(int=1)}, 53),
        ("OFFSET_COMMIT", 10, {"topic_id": UUID(int=1)}, 30),
        ("CREATE_ACLS", 3, {"resource_type": 6}, 31),
        ("DESCRIBE_ACLS", 3, {"resource_type_filter": 6}, 31),
        ("DELETE_ACLS", 3, {"resource_type_filter": 6}, 31),
        ("ALTER_CLIENT_QUOTAS", 1, {"entity_type": "unknown"}, 31),
        ("ALTER_USER_SCRAM_CREDENTIALS", 0, {"mechanism": 9}, 31),
        ("ALTER_CONFIGS", 2, {"resource_type": 16}, 31),
        ("INCREMENTAL_ALTER_CONFIGS", 1, {"resource_type": 8}, 31),
    ],
)
async def test_missing_right_is_reported_before_other_faults(broker, key, version, values, code):
    await broker.grant(holding())

    assert await codes(broker, key, version, **values) == {code}


@pytest.mark.parametrize(
    "key", ["ELECT_LEADERS", "ALTER_PARTITION_REASSIGNMENTS", "DESCRIBE_USER_SCRAM_CREDENTIALS"]
)
async def test_rejection_is_in_the_response_and_in_each_of_its_parts(broker, key):
    await broker.grant(holding())
    newest = (await served_versions(broker))[key][-1]

    assert list(error_codes(await send(broker, key, newest, replicas=None))) == [31, 31]


@pytest.mark.parametrize(
    ("key", "version", "code"),
    [("PRODUCE", 9, 17), ("DELETE_RECORDS", 2, 17), ("ADD_PARTITIONS_TO_TXN", 3, 29)],
)
async def test_no_right_lets_a_client_change_an_internal_topic(broker, key, version, code):
    await broker.set_rules(rule("all topic", "__"), rule("all transactional_id"))

    assert await codes(broker, key, version, name=OFFSETS) == {code}


async def test_failed_commit_still_names_its_forbidden_topic(broker):
    await broker.grant(Holding(EVERYTHING))
    (probe,) = (
        each
        for each in probes({"TXN_OFFSET_COMMIT": range(6)})
        if each.variant == "beside a hidden topic"
    )
    request = probe.request(3, {})
    assert request.producer_id == UNKNOWN_PRODUCER

    assert list(error_codes(await exchange(broker.kafka, request, 3))) == [49, 29]


async def test_denied_describe_does_not_cost_the_connection_that_moves_a_replica(broker):
    await broker.grant(Holding(EVERYTHING, denied=frozenset({"describe cluster"})))

    assert await codes(broker, "ALTER_REPLICA_LOG_DIRS", 2) == {31}


async def test_operations_on_the_cluster_are_shown_only_with_describe(broker):
    await broker.grant(holding("create cluster"))

    response = await send(broker, "DESCRIBE_CLUSTER", 2, include_cluster_authorized_operations=True)

    assert response.cluster_authorized_operations == 0


async def test_suite_sends_every_request_that_is_served(broker):
    served = await served_versions(broker)

    sent = list(probes(served))

    assert {probe.api for probe in sent} == served.keys() - BEFORE_LOGIN
    assert {use.api for use in USES} <= served.keys()
    assert len({probe.name for probe in sent}) == len(sent)


async def test_suite_sees_a_code_and_a_revealed_name(broker):
    await broker.grant(holding("describe topic"))
    listing, forbidden = (
        await send(broker, "METADATA", 9, topics=None),
        await send(broker, "FETCH", 4),
    )
    request = SimpleNamespace(FIELDS=())

    found = differences(
        {("ann", 9): outcome(request, listing, [TOPIC])},
        {("ann", 9): outcome(request, forbidden, [])},
    )

    assert found == {Difference(f"shows:{TOPIC}", "responses.partitions=29"): ["ann v9"]}


async def test_deliberate_difference_has_a_reason_and_excuses_no_other():
    expected = expectations.read("ottla")

    assert all(expected.why_it_may_fail("rights", case) for case in DELIBERATE)
    assert deliberate("METADATA that creates", Difference("topics=3", "-"))
    assert not deliberate("METADATA that creates", Difference("topics=29", "-"))


@pytest.mark.parametrize("host", ["", "10.0.0.0/33"])
async def test_rule_with_an_empty_host_or_a_malformed_network_is_rejected(broker, host):
    await broker.grant(holding("all cluster"))

    assert await codes(broker, "CREATE_ACLS", 3, principal="User:bob", host=host) == {42}
