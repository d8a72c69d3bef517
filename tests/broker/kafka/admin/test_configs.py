"""Settings are described and changed as Kafka's tools expect."""

import pytest

from ottla.broker.kafka.admin.describe_configs import DESCRIBED_RESOURCES_MAX
from ottla.client.settings import parse_addresses
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.config.topic_settings import INERT_SETTINGS, TOPIC_SETTINGS
from ottla.common.wire.messages import alter_configs, incremental_alter_configs
from ottla.common.wire.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from ottla.common.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
)
from ottla.common.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from ottla.common.wire.messages.list_config_resources import (
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
)
from ottla.model.derived_topics import GRPC_SERVERS
from tests.broker.kafka.admin.server import AdminServer

TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32
SET, DELETE, APPEND, SUBTRACT = range(4)
UNKNOWN, INVALID_TOPIC, INVALID_CONFIG, INVALID_REQUEST = 3, 17, 40, 42


async def describe(
    kafka_server: AdminServer, kind: int, name: str, *keys: str, version: int = -1
) -> DescribeConfigsResult:
    resource = DescribeConfigsResource(
        resource_type=kind, resource_name=name, configuration_keys=list(keys) or None
    )
    request = DescribeConfigsRequest(
        resources=[resource], include_synonyms=True, include_documentation=version != 1
    )
    response = await kafka_server.ask(request, DescribeConfigsResponse, version=version)
    (result,) = response.results
    assert (result.resource_type, result.resource_name) == (kind, name)
    return result


async def entries(
    kafka_server: AdminServer, kind: int, name: str, *keys: str
) -> dict[str, DescribeConfigsResourceResult]:
    result = await describe(kafka_server, kind, name, *keys)
    assert result.error_code == 0, result.error_message
    return {entry.name: entry for entry in result.configs}


async def own(kafka_server: AdminServer, name: str = "web") -> dict[str, str | None]:
    """Return what the topic sets itself."""
    found = await entries(kafka_server, TOPIC, name)
    return {key: entry.value for key, entry in found.items() if entry.config_source == 1}


async def replace(
    kafka_server: AdminServer,
    kind: int,
    name: str,
    *,
    validate_only: bool = False,
    **configs: str | None,
) -> int:
    resource = alter_configs.AlterConfigsResource(
        resource_type=kind,
        resource_name=name,
        configs=[
            alter_configs.AlterableConfig(name=key.replace("_", "."), value=value)
            for key, value in configs.items()
        ],
    )
    request = AlterConfigsRequest(resources=[resource], validate_only=validate_only)
    response = await kafka_server.ask(request, AlterConfigsResponse)
    return response.responses[0].error_code


async def change(
    kafka_server: AdminServer, kind: int, name: str, *changes: tuple[str, int, str | None]
) -> int:
    resource = incremental_alter_configs.AlterConfigsResource(
        resource_type=kind,
        resource_name=name,
        configs=[
            incremental_alter_configs.AlterableConfig(
                name=key, config_operation=operation, value=value
            )
            for key, operation, value in changes
        ],
    )
    response = await kafka_server.ask(
        IncrementalAlterConfigsRequest(resources=[resource]), IncrementalAlterConfigsResponse
    )
    return response.responses[0].error_code


# --- DescribeConfigs ----------------------------------------------------------------


async def test_topic_is_described_with_every_setting_of_kafka_and_ours(
    kafka_server: AdminServer,
) -> None:
    await kafka_server.create("web")

    found = await entries(kafka_server, TOPIC, "web")

    assert set(found) == {*TOPIC_SETTINGS, *INERT_SETTINGS}
    assert set(found) >= {"cleanup.policy", "delete.retention.ms", "preallocate", "segment.bytes"}
    for entry in found.values():
        assert entry.value is not None
        assert entry.documentation
        assert entry.config_type in {1, 2, 3, 5, 6, 7}
        assert not entry.read_only
        assert not entry.is_sensitive


async def test_internal_topic_of_an_application_states_the_grpc_addresses(
    kafka_server: AdminServer,
) -> None:
    await kafka_server.create("changelog__app--web--default")

    entry = (await entries(kafka_server, TOPIC, "changelog__app--web--default"))[GRPC_SERVERS]

    assert entry.read_only
    assert parse_addresses(entry.value)


async def test_learned_setting_is_shown_as_a_default(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    await change(kafka_server, TOPIC, "web", ("key.hash", SET, "crc32"))

    entry = (await entries(kafka_server, TOPIC, "web"))["key.hash"]

    assert (entry.value, entry.config_source) == ("crc32", 5)


async def test_values_come_with_their_sources_and_synonyms(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    await change(kafka_server, TOPIC, "web", ("retention.ms", SET, "5"))

    entry = (await entries(kafka_server, TOPIC, "web"))["retention.ms"]

    assert (entry.value, entry.config_source, entry.config_type) == ("5", 1, 5)
    assert [(s.name, s.value, s.source) for s in entry.synonyms] == [
        ("retention.ms", "5", 1),
        ("log.retention.ms", "7000", 4),
        ("log.retention.ms", "604800000", 5),
    ]


async def test_only_the_keys_asked_for_are_described(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")

    found = await entries(kafka_server, TOPIC, "web", "retention.ms", "no.such")

    assert set(found) == {"retention.ms"}


async def test_broker_is_described_with_every_setting(kafka_server: AdminServer) -> None:
    found = await entries(kafka_server, BROKER, "1")

    assert set(found) == set(SETTINGS)
    assert found["log.retention.ms"].config_source == 4
    assert found["node.id"].read_only
    assert not found["log.retention.ms"].read_only


async def test_default_of_all_brokers_is_what_is_set_there(kafka_server: AdminServer) -> None:
    await change(kafka_server, BROKER, "", ("log.retention.ms", SET, "9"))

    found = await entries(kafka_server, BROKER, "")

    assert {key: (e.value, e.config_source) for key, e in found.items()} == {
        "log.retention.ms": ("9", 3)
    }


@pytest.mark.parametrize(
    ("kind", "name", "code"),
    [
        (TOPIC, "nope", UNKNOWN),
        (TOPIC, "a b", INVALID_TOPIC),
        (BROKER, "2", INVALID_REQUEST),
        (BROKER, "one", INVALID_REQUEST),
        (LOGGER, "2", INVALID_REQUEST),
        (LOGGER, "", INVALID_REQUEST),
        (GROUP, "", INVALID_REQUEST),
        (CLIENT_METRICS, "", INVALID_REQUEST),
        (3, "web", INVALID_REQUEST),
        (127, "web", INVALID_REQUEST),
    ],
)
async def test_resource_that_is_not_here_is_an_error(
    kafka_server: AdminServer, kind: int, name: str, code: int
) -> None:
    result = await describe(kafka_server, kind, name)

    assert (result.error_code, result.configs) == (code, [])
    assert result.error_message


async def test_what_has_no_settings_here_is_described_without_any(
    kafka_server: AdminServer,
) -> None:
    assert await entries(kafka_server, CLIENT_METRICS, "anything") == {}


async def test_group_has_the_brokers_settings_until_it_has_its_own(
    kafka_server: AdminServer,
) -> None:
    found = await entries(kafka_server, GROUP, "readers")

    session = found["consumer.session.timeout.ms"]
    assert (session.value, session.config_source) == ("45000", 5)


async def test_log_of_a_broker_is_one_logger(kafka_server: AdminServer) -> None:
    found = await entries(kafka_server, LOGGER, "1")

    assert {key: (e.value, e.config_source, e.read_only) for key, e in found.items()} == {
        "root": ("INFO", 6, True)
    }


async def test_old_client_learns_neither_type_nor_documentation(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")

    result = await describe(kafka_server, TOPIC, "web", "retention.ms", version=1)

    assert [(e.value, e.config_source, len(e.synonyms)) for e in result.configs] == [("7000", 4, 2)]


# --- AlterConfigs -------------------------------------------------------------------


async def test_altering_replaces_all(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    assert await replace(kafka_server, TOPIC, "web", retention_ms="1", segment_ms="2") == 0

    assert await replace(kafka_server, TOPIC, "web", segment_ms="3", flush_ms="4") == 0

    assert await own(kafka_server) == {"segment.ms": "3", "flush.ms": "4"}


async def test_altering_to_nothing_leaves_nothing(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    await replace(kafka_server, TOPIC, "web", retention_ms="1")

    assert await replace(kafka_server, TOPIC, "web") == 0

    assert await own(kafka_server) == {}


async def test_refused_replacement_changes_nothing(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    await replace(kafka_server, TOPIC, "web", retention_ms="1")

    assert await replace(kafka_server, TOPIC, "web", segment_ms="soon") == INVALID_CONFIG
    assert await replace(kafka_server, TOPIC, "web", segment_ms=None) == INVALID_REQUEST
    assert await replace(kafka_server, TOPIC, "web", validate_only=True, segment_ms="4") == 0

    assert await own(kafka_server) == {"retention.ms": "1"}


async def test_settings_of_a_broker_are_replaced_too(kafka_server: AdminServer) -> None:
    await replace(kafka_server, BROKER, "1", log_retention_ms="1", log_roll_ms="2")

    assert await replace(kafka_server, BROKER, "1", log_roll_ms="3") == 0

    found = await entries(kafka_server, BROKER, "1")
    dynamic = {key: e.value for key, e in found.items() if e.config_source == 2}
    assert dynamic == {"log.roll.ms": "3"}


# --- IncrementalAlterConfigs --------------------------------------------------------


async def test_lists_are_edited(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")

    assert await change(kafka_server, TOPIC, "web", ("cleanup.policy", SUBTRACT, "delete")) == 0
    assert await own(kafka_server) == {"cleanup.policy": ""}
    assert await change(kafka_server, TOPIC, "web", ("cleanup.policy", APPEND, "delete")) == 0
    assert await own(kafka_server) == {"cleanup.policy": "delete"}


async def test_others_are_left_alone(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    await replace(kafka_server, TOPIC, "web", retention_ms="1", segment_ms="2")

    changes = (("retention.ms", DELETE, None), ("flush.ms", SET, "3"))
    assert await change(kafka_server, TOPIC, "web", *changes) == 0

    assert await own(kafka_server) == {"segment.ms": "2", "flush.ms": "3"}


@pytest.mark.parametrize(
    ("kind", "name", "changes", "code"),
    [
        (TOPIC, "web", (("retention.ms", APPEND, "1"),), INVALID_CONFIG),
        (TOPIC, "web", (("no.such", SET, "1"),), INVALID_CONFIG),
        (TOPIC, "web", (("cleanup.policy", APPEND, "compress"),), INVALID_CONFIG),
        (TOPIC, "web", (("retention.ms", SET, None),), INVALID_REQUEST),
        (TOPIC, "web", (("retention.ms", 9, "1"),), INVALID_REQUEST),
        (
            TOPIC,
            "web",
            (("retention.ms", SET, "1"), ("retention.ms", DELETE, None)),
            INVALID_REQUEST,
        ),
        (TOPIC, "nope", (("retention.ms", SET, "1"),), UNKNOWN),
        (BROKER, "1", (("node.id", SET, "2"),), INVALID_CONFIG),
        (BROKER, "9", (("log.roll.ms", SET, "2"),), 102),
        (LOGGER, "1", (("root", SET, "DEBUG"),), INVALID_REQUEST),
        (GROUP, "g", (("consumer.session.timeout.ms", SET, "1"),), INVALID_CONFIG),
        (CLIENT_METRICS, "m", (("interval.ms", SET, "1"),), INVALID_CONFIG),
        (99, "x", (("a", SET, "1"),), INVALID_REQUEST),
    ],
)
async def test_change_that_cannot_be_is_refused(
    kafka_server: AdminServer,
    kind: int,
    name: str,
    changes: tuple[tuple[str, int, str | None], ...],
    code: int,
) -> None:
    await kafka_server.create("web")

    assert await change(kafka_server, kind, name, *changes) == code
    assert await own(kafka_server) == {}


async def test_resource_that_is_named_twice_is_refused_once(kafka_server: AdminServer) -> None:
    await kafka_server.create("web", "app")
    resources = [
        incremental_alter_configs.AlterConfigsResource(resource_type=TOPIC, resource_name=name)
        for name in ("web", "app", "web")
    ]

    response = await kafka_server.ask(
        IncrementalAlterConfigsRequest(resources=resources), IncrementalAlterConfigsResponse
    )

    assert [(r.resource_name, r.error_code) for r in response.responses] == [
        ("web", INVALID_REQUEST),
        ("app", 0),
    ]


# --- ListConfigResources ------------------------------------------------------------


@pytest.mark.parametrize(
    ("types", "listed"),
    [
        ([], {(TOPIC, "web"), (BROKER, "1"), (BROKER, "2"), (BROKER, "3")}),
        ([TOPIC], {(TOPIC, "web")}),
        ([GROUP], set()),
    ],
)
async def test_resources_are_listed(
    kafka_server: AdminServer, types: list[int], listed: set[tuple[int, str]]
) -> None:
    await kafka_server.create("web")

    response = await kafka_server.ask(
        ListConfigResourcesRequest(resource_types=types), ListConfigResourcesResponse
    )

    found = {(one.resource_type, one.resource_name) for one in response.config_resources}
    assert {one for one in found if one[0] != LOGGER} == listed
    assert response.error_code == 0


async def test_unknown_type_of_resource_is_not_listed(kafka_server: AdminServer) -> None:
    request = ListConfigResourcesRequest(resource_types=[99])

    assert (await kafka_server.ask(request, ListConfigResourcesResponse)).error_code == 35


async def test_first_version_asks_for_client_metrics_of_which_there_are_none(
    kafka_server: AdminServer,
) -> None:
    await kafka_server.create("web")

    response = await kafka_server.ask(
        ListConfigResourcesRequest(), ListConfigResourcesResponse, version=0
    )

    assert (response.error_code, response.config_resources) == (0, [])


@pytest.mark.slow
async def test_resources_beyond_the_limit_of_a_request_are_rejected(kafka_server):
    resources = [
        DescribeConfigsResource(resource_type=TOPIC, resource_name=f"missing-{number}")
        for number in range(DESCRIBED_RESOURCES_MAX + 1)
    ]

    response = await kafka_server.ask(
        DescribeConfigsRequest(resources=resources), DescribeConfigsResponse
    )

    assert [each.error_code for each in response.results[-2:]] == [UNKNOWN, INVALID_REQUEST]
