"""Each route and query parameter of Confluent's REST API works, or is rejected with its reason."""

import json

import pytest

from ottla import __version__
from tests.broker.http.api.registry.served import avro, unique

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def test_first_schema_is_compatible_with_latest_but_not_with_a_numbered_version(api):
    path = f"/compatibility/subjects/{unique()}/versions"

    assert (await api.ok("POST", f"{path}/latest", avro("a")))["is_compatible"]
    assert await api.code("POST", f"{path}/1", avro("a")) == 40402
    assert await api.code("POST", f"{path}/latest", {"schema": "{"}) == 42201


async def test_check_with_normalize_finds_the_version_that_registering_would(api):
    subject = unique()
    first = {"schemaType": "JSON", "schema": '{"type": "string", "title": "t"}'}
    await api.register(subject, first)
    await api.register(subject, first | {"schema": "{}"})
    reordered = first | {"schema": '{"title": "t", "type": "string"}'}

    path = f"/compatibility/subjects/{subject}/versions?normalize="
    assert not (await api.ok("POST", f"{path}false", reordered))["is_compatible"]
    assert (await api.ok("POST", f"{path}true", reordered))["is_compatible"]


async def test_force_registers_an_incompatible_schema(api):
    path = f"/subjects/{unique()}/versions"
    await api.ok("POST", path, avro("a"))

    assert await api.code("POST", path, avro("b")) == 409
    assert (await api.ok("POST", f"{path}?force=true", avro("b")))["version"] == 2


async def test_resolved_format_has_the_types_of_references(api):
    subject = unique()
    await api.register(subject, avro("cents", name="Money"))
    references = [{"name": "Money", "subject": f":.:{subject}", "version": 1}]
    body = {"schema": '["null", "Money"]', "references": references}

    added = await api.ok("POST", f"/subjects/{unique()}/versions?format=resolved", body)

    assert json.loads(added["schema"])[1]["fields"] == [{"name": "cents", "type": "int"}]
    path = f"/schemas/ids/{added['id']}"
    assert (await api.ok("GET", f"{path}?format=resolved"))["schema"] == added["schema"]
    assert (await api.ok("GET", f"{path}?format=serialized"))["schema"] == body["schema"]


async def test_soft_deleted_versions_are_listed_on_request(api):
    subject, referrer = unique(), unique()
    await api.register(subject, avro("a"))
    await api.register(subject, avro("a", "b?"))
    references = [{"name": "Order", "subject": subject, "version": 2}]
    schema_id = await api.register(referrer, {"schema": '"Order"', "references": references})
    await api.ok("DELETE", f"/subjects/{referrer}")
    path = f"/subjects/{subject}/versions"
    await api.ok("DELETE", f"{path}/1")

    assert await api.ok("GET", f"{path}?deletedAsNegative=true") == [-1, 2]
    assert await api.ok("GET", f"{path}/2/referencedby") == []
    assert await api.ok("GET", f"{path}/2/referencedby?deleted=true") == [schema_id]


async def test_highest_id_and_the_ids_of_a_guid_are_served(api):
    added = await api.ok("POST", f"/subjects/{unique()}/versions", avro(unique()))
    highest = await api.register(unique(), avro(unique()))

    assert (await api.ok("GET", f"/schemas/ids/{added['id']}?fetchMaxId=true"))["maxId"] == highest
    assert await api.ok("GET", f"/schemas/guids/{added['guid']}/ids") == [
        {"context": ".", "id": added["id"]}
    ]


async def test_default_context_may_be_named(api):
    subject = unique("context")
    schema_id = await api.register(f":.:{subject}", avro("a"))

    assert await api.ok("GET", f"/contexts/./subjects/{subject}/versions") == [1]
    assert await api.ok("GET", f"/subjects?subjectPrefix=:.:{subject}") == [subject]
    assert len(await api.ok("GET", f"/schemas?subjectPrefix=:*:{subject}")) == 1
    assert await api.ok("GET", f"/schemas/ids/{schema_id}?subject=:.:{subject}")
    assert await api.ok("GET", "/config/:.:") == await api.ok("GET", "/config")


@pytest.mark.parametrize(
    "path", ["/schemas?ruleType=CEL", "/contexts?contextPrefix=.eu", "/contexts?offset=1"]
)
async def test_filter_that_nothing_matches_gives_an_empty_list(api, path):
    await api.register(unique(), avro("a"))

    assert await api.ok("GET", path) == []


async def test_recursive_deletion_removes_the_modes_of_subjects(api):
    path = f"/mode/{unique()}"
    await api.ok("PUT", path, {"mode": "READONLY"})

    await api.ok("DELETE", "/mode")
    assert await api.ok("GET", path) == {"mode": "READONLY"}
    await api.ok("DELETE", "/mode?recursive=true")
    assert await api.code("GET", path) == 40409


async def test_server_metadata_has_the_version_and_the_cluster(api):
    clusters = (await api.ok("GET", "/v1/metadata/id"))["scope"]["clusters"]

    assert clusters["kafka-cluster"] == (await api.admin.describe_cluster()).cluster_id
    assert (await api.ok("GET", "/v1/metadata/version"))["version"] == __version__


@pytest.mark.parametrize(
    ("route", "body", "code", "named"),
    [
        ("GET /schemas/ids/1?findTags=PII", None, 422, "findTags"),
        ("GET /schemas/ids/1?subject=:.eu:orders", None, 42208, "contexts"),
        ("GET /schemas/ids/1?format=logical", None, 422, "logical"),
        ("GET /subjects/s/metadata?key=a&value=b", None, 404, "data contracts"),
        ("POST /subjects/s/versions/1/tags", {}, 404, "data contracts"),
        ("GET /contexts/.eu/subjects", None, 404, "contexts"),
        ("GET /associations/resources/-/orders", None, 404, "associations"),
        ("POST /subjects/s/versions", avro(schemaTagsToAdd=[{"tags": ["a"]}]), 42201, "TagsToAdd"),
        (
            "POST /subjects/s/versions?format=ignore_extensions",
            {"schemaType": "PROTOBUF", "schema": "message M {}"},
            422,
            "ignore_extensions",
        ),
    ],
)
async def test_what_is_not_supported_is_rejected_by_name(api, route, body, code, named):
    found, message = await api.error(*route.split(), body)

    assert (found, named in message, "not supported" in message) == (code, True, True)
    assert await api.code("GET", "/subjects/s/versions") == 40401
