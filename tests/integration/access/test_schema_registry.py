"""The registry serves each user what its rights allow, and takes the logins of the other ports."""

import json
from collections import defaultdict

import pytest

from ottla.common.schemas.model import Schema, SchemaType
from tests.broker.http.api.registry.served import avro, port_of
from tests.broker.http.port.clients import request
from tests.integration.access.registry_rows import REGISTRY_ROUTES, REGISTRY_ROWS
from tests.integration.access.rights import holding
from tests.integration.access.secured_broker import TOPIC
from tests.integration.access.test_certificate_or_login import RULES, closed
from tests.integration.access.test_http_api_logins import ANN, BOB, context
from tests.tools.console.browser import basic

in_module_loop = pytest.mark.asyncio(loop_scope="module")

ROWS = defaultdict(dict)
for _row in REGISTRY_ROWS:
    for _held in _row.holdings():
        ROWS[_held][_row.name] = _row


def case(held):
    is_quick = held in (holding(), holding("read topic"), holding("alter cluster"))
    return pytest.param(held, id=str(held), marks=[pytest.mark.slow] * (not is_quick))


async def add(broker, subject, body):
    """Register a schema as the super user."""
    schema = Schema(SchemaType.AVRO, body["schema"])
    return (await broker.broker.schemas.register(subject, schema)).registered


async def ask(broker, method, path, body=None):
    port = port_of(broker.broker.addresses.schema_registry)
    reply = await request(port, method, path, body, authorization=broker.authorization)
    return reply.status, json.loads(reply.body)


def test_every_route_has_a_row():
    assert {row.request for row in REGISTRY_ROWS} == REGISTRY_ROUTES


@pytest.mark.extended
@in_module_loop
@pytest.mark.parametrize("held", [case(held) for held in sorted(ROWS, key=str)])
async def test_user_is_served_exactly_what_its_rights_allow(broker, held):
    await broker.grant(held)

    wrong = {
        name: "served" if is_served else "rejected"
        for name, row in ROWS[held].items()
        if (is_served := await row.is_served(broker)) != row.allows(held)
    }

    assert not wrong, wrong


@pytest.mark.slow
@in_module_loop
async def test_schemas_of_other_topics_are_hidden(broker):
    own, secret = f"{TOPIC}-value", "salaries-value"
    shared = await add(broker, own, avro("a"))
    await add(broker, secret, avro("a"))
    hidden = await add(broker, secret, avro())
    referrer = {
        "schema": '"Order"',
        "references": [{"name": "Order", "subject": secret, "version": 2}],
    }

    await broker.grant(holding("write topic"))

    assert await ask(broker, "GET", "/subjects") == (200, [own])
    assert await ask(broker, "GET", f"/schemas/ids/{shared.schema_id}/subjects") == (200, [own])
    assert [each["subject"] for each in (await ask(broker, "GET", "/schemas"))[1]] == [own]
    assert (await ask(broker, "GET", f"/schemas/ids/{hidden.schema_id}"))[0] == 403
    assert (await ask(broker, "GET", f"/schemas/guids/{hidden.content.guid}"))[0] == 403
    assert (await ask(broker, "POST", f"/subjects/{TOPIC}-key/versions", referrer))[0] == 403


@pytest.mark.slow
@in_module_loop
async def test_http_api_neither_encodes_nor_decodes_by_a_hidden_schema(broker):
    hidden = await add(broker, "bonuses-value", avro("bonus"))
    await broker.grant(holding("write topic", "read topic"))

    async def ask_records(method, query, body=None, **headers):
        path, port = f"/v1/topics/{TOPIC}/records?{query}", broker.broker.http_address.port
        return await request(
            port, method, path, body, authorization=broker.authorization, **headers
        )

    assert (await ask_records("POST", "subject=bonuses-value", {"bonus": 1})).status == 403
    framed = hidden.schema_id.to_bytes(5) + b"\2"
    written = await ask_records("POST", "partition=0", framed, content_type="image/png")
    start = f"offsets=0:{written.json['records'][0]['offset']}"
    (record,) = (await ask_records("GET", f"{start}&schema=true")).json["records"]
    assert "may not read" in record["schema_error"]
    assert "value_decoded" not in record


@pytest.mark.slow
@in_module_loop
async def test_producer_may_register_a_shared_schema_only_if_it_exists(broker):
    path = "/subjects/shared/versions"
    await broker.grant(holding("write topic"))

    assert (await ask(broker, "POST", path, avro("s")))[0] == 403
    await add(broker, "shared", avro("s"))
    assert (await ask(broker, "POST", path, avro("s")))[0] == 200
    assert (await ask(broker, "POST", path, avro("s", "t?")))[0] == 403


async def status(made, subject=None, *, tls=True, **headers):
    port = port_of(made.broker.addresses.schema_registry)
    secure = context(made, subject) if tls else None
    path = "/config/web-value?defaultToGlobal=true"
    return (await request(port, "GET", path, tls=secure, **headers)).status


@pytest.mark.slow
async def test_request_needs_a_password_or_a_certificate_with_the_right(tmp_path):
    async with closed(tmp_path, RULES) as made:
        assert made.broker.addresses.schema_registry.startswith("https://")
        assert await status(made) == await status(made, authorization=basic("ann", "no")) == 401
        assert await status(made, authorization=ANN) == await status(made, "CN=admin") == 200
        assert await status(made, authorization=BOB) == await status(made, "CN=other") == 403


@pytest.mark.slow
async def test_mutual_tls_without_rules_takes_only_a_certificate(tmp_path):
    async with closed(tmp_path, {"ssl.client.auth": "required"}) as made:
        assert await status(made, tls=False) == await status(made, authorization=ANN) == 403
        assert await status(made, "CN=anyone") == 200


@pytest.mark.slow
async def test_plaintext_is_rejected_if_tls_is_required(tmp_path):
    async with closed(tmp_path, {**RULES, "http.tls.required": "true"}) as made:
        assert await status(made, tls=False, authorization=ANN) == 403
