"""The registry's REST API responds as Confluent's clients expect."""

import asyncio
import base64
import json
from uuid import uuid4

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from ottla.broker.http.api.registry.messages import BODY_BYTES_MAX
from tests.broker.http.api.registry.served import avro, unique

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def test_schema_is_found_by_id_guid_version_and_content(api):
    subject, body = unique(), avro(unique())

    added = await api.ok("POST", f"/subjects/{subject}/versions", body)

    by_id = {"id": added["id"], "guid": added["guid"], **body}
    version = {"subject": subject, "version": 1, **by_id}
    assert await api.ok("GET", f"/schemas/ids/{added['id']}") == by_id
    assert await api.ok("GET", f"/schemas/guids/{added['guid']}") == by_id
    assert await api.ok("GET", f"/subjects/{subject}/versions/latest") == version
    assert await api.ok("POST", f"/subjects/{subject}", body) == version
    assert await api.ok("GET", f"/schemas?subjectPrefix={subject}") == [version]
    assert await api.ok("GET", f"/schemas/ids/{added['id']}/subjects/") == [subject]
    assert await api.ok("GET", f"/subjects/{subject}/versions/1/schema") == json.loads(
        body["schema"]
    )


async def test_another_spelling_of_a_schema_gets_its_id(api):
    subject, body = unique(), avro("a")
    spelled = {"schema": json.dumps(json.loads(body["schema"]), indent=2)}

    assert await api.register(subject, body) == await api.register(subject, spelled)
    assert await api.ok("GET", f"/subjects/{subject}/versions") == [1]


async def test_subject_may_contain_a_slash(api):
    await api.register("shop%2Forder.proto", avro("a"))

    assert await api.ok("GET", "/subjects?subjectPrefix=shop/") == ["shop/order.proto"]


async def test_rejection_names_the_field_and_the_level(api):
    subject = unique()
    await api.register(subject, avro("a"))

    code, message = await api.error("POST", f"/subjects/{subject}/versions", avro("a", "price"))

    assert code == 409
    assert "price" in message
    assert "BACKWARD" in message


async def test_check_gives_reasons_and_registers_nothing(api):
    subject = unique()
    path = f"/compatibility/subjects/{subject}/versions"
    assert (await api.ok("POST", path, avro("a")))["is_compatible"]
    await api.register(subject, avro("a"))

    good, bad = [await api.ok("POST", f"{path}/latest", avro("a", each)) for each in ("b?", "b")]

    assert good == {"is_compatible": True, "messages": []}
    assert not bad["is_compatible"]
    assert bad["messages"]
    assert await api.ok("GET", f"/subjects/{subject}/versions") == [1]


async def test_transitive_level_compares_with_every_version(api):
    subject = unique()
    await api.register(subject, avro("a"))
    await api.register(subject, avro("b?"))

    await api.ok("PUT", f"/config/{subject}", {"compatibility": "BACKWARD_TRANSITIVE"})
    assert await api.code("POST", f"/subjects/{subject}/versions", avro("b")) == 409
    await api.ok("DELETE", f"/config/{subject}")
    assert await api.register(subject, avro("b"))


async def test_concurrent_registrations_get_consecutive_versions(api):
    path = f"/subjects/{unique()}/versions"

    added = await asyncio.gather(*(api.ok("POST", path, avro(f"f{n}?")) for n in range(6)))

    assert sorted(each["version"] for each in added) == [1, 2, 3, 4, 5, 6]


async def test_reference_to_the_latest_version_is_pinned_and_protects_it(api):
    base, user, name = unique(), unique(), unique("T")
    await api.register(base, avro("a", name=name))
    body = {"schema": f'["null", "{name}"]'}
    reference = {"name": name, "subject": base, "version": 1}

    schema_id = await api.register(user, body | {"references": [reference | {"version": -1}]})

    assert (await api.ok("GET", f"/schemas/ids/{schema_id}"))["references"] == [reference]
    assert await api.register(unique(), body | {"references": [reference]}) == schema_id
    assert await api.ok("GET", f"/subjects/{base}/versions/1/referencedby") == [schema_id]
    assert await api.code("DELETE", f"/subjects/{base}") == 42206


async def test_protobuf_is_served_as_text_and_as_a_descriptor(api):
    subject, text = unique(), 'syntax = "proto3"; message Order { int32 a = 1; }'
    schema_id = await api.register(subject, {"schemaType": "PROTOBUF", "schema": text})

    serialized = await api.ok("GET", f"/schemas/ids/{schema_id}?format=serialized")

    descriptor = FileDescriptorProto.FromString(base64.b64decode(serialized["schema"]))
    assert descriptor.message_type[0].name == "Order"
    assert (await api.ok("POST", f"/subjects/{subject}", serialized))["schema"] == text


async def test_soft_deleted_version_is_hidden_but_its_records_stay_readable(api):
    subject = unique()
    schema_id = await api.register(subject, avro(unique()))

    assert await api.ok("DELETE", f"/subjects/{subject}/versions/latest") == 1

    assert await api.code("GET", f"/subjects/{subject}/versions/1") == 40401
    assert (await api.ok("GET", f"/subjects/{subject}/versions/1?deleted=true"))["deleted"]
    assert subject not in await api.ok("GET", "/subjects")
    assert subject in await api.ok("GET", "/subjects?deletedOnly=True")
    assert await api.ok("GET", f"/schemas/ids/{schema_id}")
    assert await api.ok("DELETE", f"/subjects/{subject}?permanent=true") == [1]
    assert await api.code("GET", f"/schemas/ids/{schema_id}") == 40403


async def test_import_keeps_id_version_and_guid_without_a_compatibility_check(api):
    subject, guid = unique(), str(uuid4())
    schema_id = (await api.ok("GET", "/schemas/next-id"))["nextId"] + 100
    await api.ok("PUT", f"/mode/{subject}", {"mode": "IMPORT"})

    await api.register(subject, avro(unique(), id=schema_id - 1, version=2))
    await api.register(subject, avro(unique(), id=schema_id, version=7, guid=guid))

    assert (await api.ok("GET", f"/schemas/guids/{guid}"))["id"] == schema_id
    assert await api.ok("GET", f"/subjects/{subject}/versions") == [2, 7]
    assert (await api.ok("GET", "/settings"))["subjects"][subject] == {"mode": "IMPORT"}
    assert await api.ok("DELETE", f"/mode/{subject}") == {"mode": "IMPORT"}
    assert await api.ok("GET", f"/mode/{subject}?defaultToGlobal=true") == {"mode": "READWRITE"}


async def test_long_list_is_streamed_whole_and_can_be_paged(api):
    prefix, padding = unique("long") + "-", "x" * 30_000
    for number in range(4):
        await api.register(f"{prefix}{number}", {"schema": f'{{"type":"int","doc":"{padding}"}}'})

    whole = await api.ok("GET", f"/schemas?subjectPrefix={prefix}")

    assert [each["subject"] for each in whole] == [f"{prefix}{n}" for n in range(4)]
    assert await api.ok("GET", f"/schemas?subjectPrefix={prefix}&offset=1&limit=2") == whole[1:3]


MISSING = [{"name": "T", "subject": "missing", "version": 1}]


@pytest.mark.parametrize(
    ("request_line", "body", "code"),
    [
        ("GET /subjects/missing/versions", None, 40401),
        ("DELETE /subjects/missing", None, 40401),
        ("GET /subjects/known/versions/9", None, 40402),
        ("GET /subjects/known/versions/0", None, 42202),
        ("DELETE /subjects/known/versions/99999999999", None, 42202),
        ("GET /schemas/ids/999999", None, 40403),
        ("GET /schemas/ids/x", None, 40403),
        ("GET /schemas/guids/x", None, 40403),
        ("POST /subjects/known", {"schema": '"bytes"'}, 40403),
        ("GET /config/known", None, 40408),
        ("GET /mode/known", None, 40409),
        ("GET /associations/resources/a/b", None, 404),
        ("GET /metrics", None, 404),
        ("GET /subjects?limit=many", None, 400),
        ("POST /subjects/new/versions", {"schema": "{"}, 42201),
        ("POST /subjects/new/versions", {}, 42201),
        ("POST /subjects/new/versions", avro(schemaType="XML"), 42201),
        ("POST /subjects/new/versions", avro(references=MISSING), 42201),
        ("POST /subjects/new/versions", avro(ruleSet={"domainRules": [{}]}), 42201),
        ("POST /subjects/new/versions", avro(id=2**40), 42201),
        ("POST /subjects/new/versions", avro(id=5), 42205),
        ("POST /subjects/new/versions", avro(version=5), 42202),
        ("POST /subjects/%00/versions", avro(), 42208),
        ("PUT /config", {"compatibility": "SOME"}, 42203),
        ("PUT /config", {"compatibility": "FULL", "normalize": True}, 42203),
        ("PUT /mode", {"mode": "SOME"}, 42204),
        ("PUT /schemas/next-id", {"nextId": 2**31}, 42201),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
async def test_bad_request_gets_its_error_code(api, request_line, body, code):
    await api.register("known", avro("a"))

    assert await api.code(*request_line.split(), body) == code


@pytest.mark.parametrize(
    ("body", "headers", "code"),
    [
        (b"{", {}, 400),
        (b'{"schema": "\xff"}', {}, 400),
        (b'{"x":' + b"[" * 100_000, {}, 400),
        (bytes(BODY_BYTES_MAX + 1), {}, 413),
        (b"{}", {"content_type": "text/plain"}, 415),
        (b"{}", {"origin": "https://other.example"}, 403),
        (b"{}", {"host": "other.example"}, 403),
    ],
    ids=["truncated", "not-utf-8", "deep", "large", "form", "cross-site", "rebinding"],
)
async def test_malformed_or_cross_site_request_is_rejected(api, body, headers, code):
    headers = {"content_type": "application/json"} | headers

    assert await api.code("POST", "/subjects/new/versions", body, **headers) == code
