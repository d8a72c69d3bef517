"""The rights that each route of the HTTP API requires: those of producing and consuming."""

import itertools

from tests.broker.http.port.clients import connected, request
from tests.integration.access.rights import NO_RIGHT, Row
from tests.integration.access.secured_broker import GROUP, TOPIC, SecuredBroker

_NUMBERS = itertools.count()
NOBODYS = "0-0000000000000000"
"""A subscription that has ended. Only its own user may use one that exists."""


async def served_routes(broker: SecuredBroker) -> set[str]:
    document = await request(broker.broker.http_address.port, "GET", "/v1/openapi.json")
    paths = document.json["paths"]
    return {f"{method.upper()} {path}" for path in paths for method in paths[path]}


def row(route: str, requires: str, variant: str = "", /, *, query: str = "", body=None) -> Row:
    method, pattern = route.split()
    path = pattern.format(topic=TOPIC, position=f"{NOBODYS}~0")

    async def is_served(broker: SecuredBroker) -> bool:
        target = f"{path}?{query.format(group=f'{GROUP}-http-{next(_NUMBERS)}')}"
        async with connected(broker.broker.http_address.port) as client:
            client.send(
                method, target, body, authorization=broker.authorization, ottla_client_id="a"
            )
            status = (await client.head()).status
        # The topic has no schema, so a request to encode is rejected after the check of rights.
        assert status in (400 if variant == "encoded" else 200, 204, 403), (route, status)
        return status != 403

    return Row(route, requires, is_served, variant)


HTTP_ROWS = [
    row("POST /v1/topics/{topic}/records", "write topic", body=1),
    row("POST /v1/topics/{topic}/batch", "write topic", body={"records": [{}]}),
    row("GET /v1/topics/{topic}/records", "read topic", query="wait_ms=0"),
    row("GET /v1/topics/{topic}/events", "read topic"),
    row("GET /v1/topics/{topic}/records", "read topic", "decoded", query="wait_ms=0&schema=true"),
    row("POST /v1/topics/{topic}/records", "write topic", "encoded", query="schema=true", body=1),
    row(
        "GET /v1/topics/{topic}/records",
        "read topic and read group",
        "with a group",
        query="wait_ms=0&idle_timeout_ms=1000&group={group}",
    ),
    row(
        "GET /v1/topics/{topic}/events",
        "read topic and read group",
        "with a group",
        query="group={group}",
    ),
    row("POST /v1/acknowledgements", NO_RIGHT, body={"ack": [f"{NOBODYS}.0"]}),
    row("DELETE /v1/subscriptions/{position}", NO_RIGHT),
]
