"""The console decodes and searches records that have a schema, and shows subjects."""

import asyncio
import gc
import html
import json
import re
import time
from urllib.parse import parse_qsl, urlsplit

import pytest
import pytest_asyncio

from ottla.broker.lifecycle import Broker
from ottla.cli.main import run
from ottla.cli.server.console import console_of
from ottla.client import Producer
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.record.varint import encode
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.model import Schema, SchemaType
from ottla.common.security.tls import server_context
from ottla.tools.console.application import console
from ottla.tools.console.browsing import LOOK_S
from ottla.tools.console.clients import Reach
from tests.broker.http.api.served import SETTINGS
from tests.client.schemas.fake_registry import ANN, USER, FakeRegistry
from tests.cluster.world import SlowDisk
from tests.common.schemas.examples import OPTIONAL, record
from tests.common.security.test_tls import Authority
from tests.integration.access.secured_broker import TOPIC, rule
from tests.tools.connect.fake_worker import FakeWorker
from tests.tools.console.browser import basic, visit
from tests.tools.console.site import Site

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

SCRIPT = "<script>alert(1)</script>"
SCHEMAS = {
    "AVRO": record(name="string", age="int").text,
    "PROTOBUF": 'syntax = "proto3"; message Order { string name = 1; int32 age = 2; }',
    "JSON": '{"type": "object", "title": "Order"}',
}


ROOT = {"username": "root", "password": "root's password"}


class SiteOfRoot(Site):
    """Its broker has a listener with SASL, so the registry requires a login."""

    async def get(self, path, **query):
        return await visit(self.console, "GET", path, query, authorization=basic(*ROOT.values()))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def site():
    with FakeWorker() as worker:
        running = SiteOfRoot(worker, {"super.users": "User:ANONYMOUS;User:root"})
        await running.start()
        await running.admin.set_password(*ROOT.values())
        yield running
        await running.stop()


@pytest.fixture
def registry(site):
    return SchemaRegistry(site.broker.addresses.schema_registry, **ROOT)


async def produce(site, topic, *values, **options):
    async with Producer(site.address) as producer:
        for value in values:
            await producer.send(topic, value, **options)


async def encoded(registry, subject, schema, *values):
    schema_id = await registry.register(subject, schema)
    codec = await registry.codec(schema_id)
    return [prefix_of(schema_id) + codec.from_json(json.dumps(each).encode()) for each in values]


async def people(site, registry, kind="AVRO", topic=None):
    topic = topic or await site.topic()
    schema = Schema(SchemaType(kind), SCHEMAS[kind])
    values = {"name": "ann", "age": 30}, {"name": SCRIPT, "age": 41}
    await produce(site, topic, *await encoded(registry, f"{topic}-value", schema, *values))
    return topic


def offsets(page):
    return [int(each) for each in re.findall(r'data-open href="[^"]*/(\d+)"', page.text)]


@pytest.mark.parametrize("kind", SCHEMAS)
async def test_records_are_decoded_and_found_by_field(site, registry, kind):
    records = f"/topics/{await people(site, registry, kind)}/records"

    assert '"ann"' in await site.text(records)
    assert SCRIPT not in (await site.get(records)).text
    assert offsets(await site.get(records, field="age=41")) == [1]
    assert offsets(await site.get(records, field="age=30", **{"from": "start"})) == [0]
    assert offsets(await site.get(records, field="age=3")) == []


async def test_record_links_to_its_bytes_and_its_schema(site, registry):
    topic = await people(site, registry)
    path = f"/topics/{topic}/records/0/0"
    page = (await site.get(path)).text

    assert re.findall(r'\?as=(\w+)"', page) == ["decoded", "bytes", "schema"]
    assert "06 61 6e 6e 3c" in await site.text(path, **{"as": "bytes"})
    assert '"fields"' in await site.text(path, **{"as": "schema"})
    assert f"{topic}-value" in await site.text(re.search(r'href="(/schemas/\d+)"', page)[1])


async def test_key_with_a_schema_is_decoded_and_found(site, registry):
    topic = await site.topic()
    (key,) = await encoded(registry, f"{topic}-key", Schema(SchemaType.AVRO, '"long"'), 4711)
    await produce(site, topic, b"plain", key=key)

    assert offsets(await site.get(f"/topics/{topic}/records", key="4711")) == [0]
    opened = await site.text(f"/topics/{topic}/records/0/0")
    assert "4711" in opened
    assert key.hex(" ") in opened


async def test_damaged_record_shows_its_bytes_and_a_search_counts_it(site, registry):
    topic = await site.topic()
    (value,) = await encoded(registry, f"{topic}-value", record(name="string"), {"name": "ann"})
    await produce(site, topic, value[:-1], value)

    assert "The value cannot be decoded" in await site.text(f"/topics/{topic}/records/0/0")
    searched = await site.text(f"/topics/{topic}/records", field="name=ann")
    assert "1 record could not be decoded" in searched


async def test_number_that_only_looks_like_a_frame_causes_no_warning(site):
    topic = await site.topic()
    await produce(site, topic, (1_800_000_000_000).to_bytes(8))
    assert "decoded" not in await site.text(f"/topics/{topic}/records", find="x")


@pytest.mark.parametrize("begin", ["", "start"])
async def test_search_of_slow_records_responds_in_time_and_misses_none(site, registry, begin):
    """Each record has three bytes that decode to thousands of values."""
    topic, count = await site.topic(), 1500
    schema = record(nulls={"type": {"type": "array", "items": "null"}}, number="int")
    frame = prefix_of(await registry.register(f"{topic}-value", schema)) + encode(3000) + b"\0"
    await produce(site, topic, *(frame + encode(each % 500) for each in range(count)))
    pauses_s = []

    async def watch():
        while True:
            began_s = time.thread_time()
            await asyncio.sleep(0)
            pauses_s.append(time.thread_time() - began_s)
            await asyncio.sleep(0.001)

    watching = asyncio.create_task(watch())
    found, query = [], {"field": "number=7", "from": begin}
    while query:
        began_s = time.monotonic()
        page = await site.get(f"/topics/{topic}/records", **query)
        assert time.monotonic() - began_s < 10 * LOOK_S
        found += offsets(page)
        link = re.search(r'href="([^"]*)" data-search', page.text)
        query = link and dict(parse_qsl(urlsplit(html.unescape(link[1])).query))
    watching.cancel()

    assert sorted(found) == [7, 507, 1007]
    assert max(pauses_s) < 0.5


async def test_costly_schemas_and_records_take_no_time_of_the_brokers_process(site, registry):
    topic = await site.topic()
    subject = f"{topic}-value"
    nulls = {"type": {"type": "array", "items": "null"}}
    await registry.register(subject, record(nulls=nulls))
    # Parsing is quadratic: this costs more than the pages, and far less than the worker's deadline.
    unused = record("Unused", **{f"f{number}": "int" for number in range(6_000)})
    wide = {"type": ["null", json.loads(unused.text)], "default": None}
    schema_id = await registry.register(subject, record(nulls=nulls, unused=wide))
    block = encode(30) * 3_000  # each byte stands for 30 values
    await produce(site, topic, *[prefix_of(schema_id) + block + b"\0\0"] * 20)
    records = f"/topics/{topic}/records"
    for path in (f"/topics/{await people(site, registry)}/records/0/0", "/subjects"):
        await site.get(path)  # compiles templates

    began_s = time.process_time()
    assert "nulls" in await site.text(records)
    assert "nulls" in await site.text(f"{records}/0/0")
    assert "Further changes are not shown" in await site.text(f"/subjects/{subject}")
    spent_s = time.process_time() - began_s

    began_s = time.process_time()
    codec = await registry.codec(schema_id)
    for _ in range(20):
        codec.to_json(block + b"\0\0")
    assert spent_s < time.process_time() - began_s


async def test_subject_shows_its_versions_and_their_differences_as_text(site, registry):
    subject = f"../{SCRIPT}"
    await registry.register(subject, record(id="int"))
    await registry.register(subject, record(id="int", note={**OPTIONAL, "doc": SCRIPT}))
    listed = (await site.get("/subjects", find="script")).text
    link = urlsplit(html.unescape(re.search(r'class="name"><a href="([^"]*)"', listed)[1]))
    page = (await site.get(link.path, **dict(parse_qsl(link.query)))).text

    assert SCRIPT not in listed + page
    assert f'<ins>+      "doc": "{SCRIPT}"</ins>' in html.unescape(page)
    assert "<del>" in (await site.get("/subjects", name=subject, version="1", compare="2")).text


async def test_soft_deleted_subject_is_listed_only_on_request(site, registry):
    await registry.register("retired", record(id="int"))
    await registry.delete_subject("retired")

    assert "retired" not in await site.text("/subjects")
    assert "retired soft-deleted" in await site.text("/subjects", deleted="1")
    assert '"fields"' in await site.text("/subjects/retired")


@pytest.mark.parametrize("path", ["/subjects/none", "/schemas/999999", "/schemas/x", "/schemas/0"])
async def test_what_does_not_exist_is_404(site, path):
    assert (await site.get(path)).status == 404


async def test_anonymous_viewer_is_asked_to_log_in_if_the_registry_requires_it(site, registry):
    page = await visit(site.console, "GET", f"/topics/{await people(site, registry)}/records")
    assert 'requires a user: <a href="/login">' in page.text
    assert (await visit(site.console, "GET", "/subjects")).status == 401


async def as_user(site, path, **query):
    return await visit(site.console, "GET", path, query, authorization=site.authorization)


async def test_record_does_not_reveal_the_schema_of_a_topic_that_the_user_may_not_see(
    site, registry
):
    (value,) = await encoded(registry, "payroll-value", record(salary="int"), {"salary": 1})
    await produce(site, f"{TOPIC}-2", value)
    await people(site, registry, topic=f"{TOPIC}-2")
    await site.set_rules(rule("read topic"))
    records = f"/topics/{TOPIC}-2/records"
    assert "salary" in await site.text(records)

    page = (await as_user(site, records, **{"from": "start"})).text
    assert "salary" not in page + (await as_user(site, f"{records}/0/0", **{"as": "schema"})).text
    assert "ann" in page.partition("<main")[2]
    assert "payroll" not in (await as_user(site, "/subjects")).text


async def longest_share_of_one_turn(site, path, **query):
    """Return the share of a page's CPU time during which no other task could run."""
    await site.get(path, **query)  # compiles the templates
    loading, turns_s = asyncio.ensure_future(site.get(path, **query)), []
    gc.disable()
    try:
        while not loading.done():
            began_s = time.thread_time()
            await asyncio.wait([loading], timeout=0.001)
            turns_s.append(time.thread_time() - began_s)
    finally:
        gc.enable()
    assert loading.result().status == 200
    return max(turns_s) / sum(turns_s)


async def test_page_of_a_large_schema_is_rendered_in_turns(site, registry):
    schema = record(**{f"field_{number}": OPTIONAL for number in range(2_000)})
    schema_id = await registry.register("large", schema)

    assert await longest_share_of_one_turn(site, f"/schemas/{schema_id}") < 1 / 3


LARGE_VALUE = json.dumps([{"a": 1}] * 50_000).encode()


async def test_list_of_large_records_is_rendered_in_turns(site):
    topic = await site.topic()
    await produce(site, topic, *[LARGE_VALUE] * 30)

    assert await longest_share_of_one_turn(site, f"/topics/{topic}/records") < 1 / 3


async def test_whole_large_record_is_not_formatted_on_the_event_loop(site):
    """Sending the page is a third of what is left for the loop; formatting would be nearly all."""
    topic = await site.topic()
    await produce(site, topic, LARGE_VALUE)

    assert await longest_share_of_one_turn(site, f"/topics/{topic}/records/0/0", whole="1") < 2 / 3


async def subjects_page_with(settings, **connection):
    async def console(scope, receive, send):
        await console_of(config, broker)(scope | connection, receive, send)

    config = broker_config(SETTINGS | settings)
    broker = Broker(config, file_system=SlowDisk(seed=0))
    await broker.start()
    try:
        return (await visit(console, "GET", "/subjects")).text
    finally:
        await broker.stop()


async def test_console_reaches_a_registry_that_requires_a_certificate(tmp_path):
    assert run(["certs", "create", "--out", str(tmp_path)]) == 0
    settings = {
        "ssl.ca.location": str(tmp_path / "ca.pem"),
        "ssl.certificate.location": str(tmp_path / "broker-0.pem"),
        "ssl.key.location": str(tmp_path / "broker-0-key.pem"),
        "ssl.client.auth": "required",
        "listeners": "SSL://127.0.0.1:0",
    }
    tls = {"tls": {"client_cert_chain": [(tmp_path / "client.pem").read_text()]}}
    assert "no schemas yet" in await subjects_page_with(settings, scheme="https", extensions=tls)


async def test_console_does_not_depend_on_the_advertised_url():
    with FakeRegistry() as elsewhere:
        page = await subjects_page_with({"schema.registry.advertised": elsewhere.url})
    assert "no schemas yet" in page
    assert elsewhere.requests == []


async def test_page_explains_that_the_registry_is_off():
    assert "set schema.registry.listen" in await subjects_page_with(
        {"schema.registry.listen": "off"}
    )


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def other(site):
    """A console that is configured with another registry."""
    with FakeRegistry() as fake:
        fake.add("users-value", USER)
        url = fake.url.replace("//", "//reader:hunter2@")
        running = Site(site.worker, {"http.console.schema.registry.url": url})
        running.fake = fake
        await running.start()
        await produce(running, TOPIC, ANN)
        yield running
        await running.stop()


async def test_other_registry_decodes_for_readers_but_is_listed_only_with_describe(other):
    await other.set_rules(rule("read topic"))
    assert "&#34;age&#34;" in (await as_user(other, f"/topics/{TOPIC}/records")).text
    for path in ("/subjects", "/subjects/users-value", "/schemas/1"):
        assert "may not" in (await as_user(other, path)).text

    await other.set_rules(rule("describe cluster"))
    assert "users-value" in (await as_user(other, "/subjects")).text
    assert {each[2] for each in other.fake.requests} == {"Basic cmVhZGVyOmh1bnRlcjI="}


@pytest.mark.slow
@pytest.mark.parametrize("is_trusted", [True, False])
async def test_other_registry_is_verified_with_the_configured_ca(site, tmp_path, is_trusted):
    authority, unrelated = (Authority(tmp_path, name) for name in ("authority", "unrelated"))
    certificate, key = authority.issue("registry")
    tls = server_context(
        certificate=certificate, key=key, ca=None, client_certificate_required=False
    )
    ca = (authority if is_trusted else unrelated).ca
    with FakeRegistry(tls) as fake:
        fake.add("users-value", USER)
        settings = {
            "http.console.schema.registry.url": fake.url,
            "http.console.schema.registry.ssl.ca.location": str(ca),
        }
        running = Site(site.worker, settings)
        await running.start()
        page = await running.get("/subjects")
        await running.stop()

    assert ("users-value" in page.text) == is_trusted


async def test_password_of_another_registry_is_on_no_page(other):
    for path in ("/subjects", "/brokers/0", f"/topics/{TOPIC}/records"):
        page = await other.get(path)
        assert page.status == 200
        assert "hunter2" not in page.text


async def test_records_are_shown_as_bytes_while_the_registry_fails(other):
    topic = await other.topic()
    await produce(other, topic, prefix_of(2) + b"\xff")
    other.fake.failure = 401, {"error_code": 401, "message": "Unauthorized"}
    page = await other.text(f"/topics/{topic}/records")
    other.fake.failure = None

    assert "are not decoded" in page
    assert "00 00 00 00 02 ff" in page


@pytest.mark.parametrize("kind", SCHEMAS)
async def test_download_has_the_decoded_fields(site, registry, kind):
    reply = await site.get(f"/topics/{await people(site, registry, kind)}/records.csv")

    header, first, _ = reply.text.splitlines()
    assert (header[1:14], first[:13]) == ('"name","age",', '"ann",30,0,0,')


async def test_download_marks_an_undecodable_record_and_a_search_in_it_fails(site, registry):
    topic = await people(site, registry)
    await produce(site, topic, prefix_of((await registry.version(f"{topic}-value")).id) + b"\x7f")
    download = f"/topics/{topic}/records.jsonl"

    assert "does not match" in json.loads((await site.get(download)).text.splitlines()[2])["_error"]
    assert f"offset 2 of {topic}-0 cannot be" in await site.text(download, field="age=41")


async def test_download_marks_an_undecodable_key(site, registry):
    topic = await site.topic()
    (key,) = await encoded(registry, f"{topic}-key", record(id="int"), {"id": 1})
    await produce(site, topic, b"x", key=key[:-1])

    row = json.loads((await site.get(f"/topics/{topic}/records.jsonl")).text)

    assert (row["_error"][:4], "_key_base64" in row) == ("key:", True)


@pytest.mark.parametrize("part", ["key", "value"])
async def test_download_with_a_forbidden_schema_is_rejected(site, registry, part):
    (data,) = await encoded(registry, f"payroll-{part}", record(salary="int"), {"salary": 1})
    topic, parts = f"{TOPIC}-{part}", {"key": b"k", "value": b"v"} | {part: data}
    await produce(site, topic, parts["value"], key=parts["key"])
    await site.set_rules(rule("read topic"))

    reply = await as_user(site, f"/topics/{topic}/records.jsonl")

    assert (reply.status, "cannot be decoded" in reply.text) == (400, True)


@pytest.mark.parametrize("path", ["/subjects", "/subjects/users-value", "/schemas/1"])
@pytest.mark.parametrize(
    "failure",
    [
        (500, {"error_code": 50001, "message": "Error in the backend data store"}),
        (401, {"error_code": 401, "message": "Unauthorized"}),
        (200, b"<html>A proxy's page</html>"),
        (0, b""),
    ],
)
async def test_schema_pages_report_a_failing_registry_and_recover(site, failure, path):
    with FakeRegistry() as fake:
        fake.add("users-value", USER)
        registry = SchemaRegistry(fake.url, request_timeout_ms=200)
        pages = console(lambda: Reach(site.address, {}), other_registry=registry)
        fake.failure = failure
        failed = await visit(pages, "GET", path)
        fake.failure = None
        recovered = await visit(pages, "GET", path)

    assert failed.status in {400, 503}
    assert "registry" in failed.text.partition('role="alert"')[2].partition("</p>")[0]
    assert recovered.status == 200


async def test_differences_show_escaped_letters_as_they_are_read(site, registry):
    for doc in ("Größe", "Höhe"):
        text = json.dumps({"type": "record", "name": "Box", "doc": doc, "fields": []})
        await registry.register("boxes-value", Schema(SchemaType.AVRO, text))

    shown = await site.text("/subjects/boxes-value")

    assert '- "doc": "Größe", + "doc": "Höhe",' in shown
