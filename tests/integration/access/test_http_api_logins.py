"""The HTTP API takes the passwords, tokens and certificates of the other ports, and no less."""

import ssl
import time
from functools import partial

import pytest

from ottla.common.security.tls import client_context
from tests.broker.http.port.clients import connected, request
from tests.integration.access.test_certificate_or_login import PASSWORD, RULES, closed
from tests.integration.access.token_provider import Provider
from tests.tools.console.browser import basic

pytestmark = pytest.mark.slow

ANN, BOB = basic("ann", PASSWORD), basic("bob", PASSWORD)
RECORDS = "/v1/topics/web/records"


def context(made, subject=None):
    if subject is not None:
        return client_context(**made.files(subject))
    tls = ssl.create_default_context(cafile=made.ca)
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return tls


async def write(made, subject=None, *, tls=True, **headers):
    port = made.broker.http_address.port
    reply = await request(
        port, "POST", RECORDS, 1, tls=context(made, subject) if tls else None, **headers
    )
    return reply.status


async def test_write_needs_a_user_with_the_right(tmp_path):
    async with closed(tmp_path, RULES) as made:
        assert await write(made) == await write(made, tls=False) == 401
        assert await write(made, authorization=basic("ann", "wrong")) == 401
        assert await write(made, authorization=ANN) == await write(made, "CN=admin") == 200
        assert await write(made, authorization=BOB) == await write(made, "CN=other") == 403
        assert await write(made, authorization=ANN, origin="https://other.example") == 403


async def test_login_does_not_last_for_the_next_request_on_its_connection(tmp_path):
    async with closed(tmp_path, RULES) as made, connected(made.broker.http_address.port) as client:
        assert (await client.request("POST", RECORDS, 1, authorization=ANN)).status == 200
        assert (await client.request("POST", RECORDS, 1)).status == 401


async def test_mutual_tls_without_rules_takes_only_a_certificate(tmp_path):
    async with closed(tmp_path, {"ssl.client.auth": "required"}) as made:
        assert await write(made, tls=False) == await write(made, authorization=ANN) == 403
        assert await write(made, "CN=anyone") == 200


async def test_plaintext_is_rejected_if_tls_is_required(tmp_path):
    async with closed(tmp_path, {**RULES, "http.tls.required": "true"}) as made:
        assert [await write(made, tls=tls, authorization=ANN) for tls in (False, True)] == [
            403,
            200,
        ]


async def test_stream_ends_when_its_token_expires(tmp_path):
    with Provider() as provider:
        settings = {**RULES, **provider.settings(), "sasl.oauthbearer.clock.skew.seconds": "0"}
        token = partial(provider.token, "ann")
        async with (
            closed(tmp_path, settings) as made,
            connected(made.broker.http_address.port) as client,
        ):
            assert await write(made, authorization=f"Bearer {token()}") == 200
            expiring = f"Bearer {token(exp=int(time.time()) + 4)}"
            client.send("GET", "/v1/topics/web/events?start=latest", authorization=expiring)
            assert (await client.head()).status == 200
            _, last = await client.event(), await client.event()
    assert "authentication has expired" in last["data"]["error"]["message"]


async def test_subscription_of_another_user_cannot_be_acknowledged_continued_or_ended(tmp_path):
    settings = {
        **RULES,
        "allow.everyone.if.no.acl.found": "true",
        "offsets.topic.num.partitions": "1",
    }
    async with closed(tmp_path, settings) as made:
        ask = partial(request, made.broker.http_address.port, ottla_client_id="a")
        await write(made, authorization=ANN)
        anns = (await ask("GET", f"{RECORDS}?group=g", authorization=ANN)).json
        for attempt in (
            ("POST", "/v1/acknowledgements", {"ack": [anns["ack_id"]]}),
            ("GET", f"{RECORDS}?group=g&wait_ms=0&position={anns['position']}"),
            ("DELETE", f"/v1/subscriptions/{anns['position']}"),
        ):
            assert (await ask(*attempt, authorization=BOB)).status == 403, attempt
