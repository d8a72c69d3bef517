"""Every request, gRPC method and HTTP route is served only with the rights that it requires.

Each is tried with no right, with each single right, with every right on other names, and with
every right except a required one. If it requires several, it is also tried with all of them, and
with each replaced by every other right. A request, method or route without a row fails a test.
"""

from __future__ import annotations

from collections import defaultdict

import pytest

from tests.access.console_rows import CONSOLE_ROWS
from tests.access.grpc_rows import BETWEEN_BROKERS, GRPC_ROWS, METHODS
from tests.access.http_rows import HTTP_ROWS, served_routes
from tests.access.kafka_rows import BEFORE_LOGIN, KAFKA_ROWS, served_versions
from tests.console.browser import routes_of

pytestmark = pytest.mark.asyncio(loop_scope="module")

ROWS = defaultdict(dict)
for _row in (*KAFKA_ROWS, *GRPC_ROWS, *CONSOLE_ROWS, *HTTP_ROWS):
    for _held in _row.holdings():
        assert ROWS[_held].setdefault(_row.name, _row) is _row, f"two rows are named {_row.name}"

HOLDINGS = sorted(ROWS, key=lambda held: (len(held.allowed), str(held)))


async def test_every_kafka_request_has_a_row(broker):
    assert {row.request for row in KAFKA_ROWS} | BEFORE_LOGIN == set(await served_versions(broker))


async def test_every_grpc_method_has_a_row():
    assert {row.request for row in GRPC_ROWS} == set(METHODS) - BETWEEN_BROKERS


async def test_every_console_route_has_a_row(broker):
    assert {row.request for row in CONSOLE_ROWS} == routes_of(broker.console)


async def test_every_route_of_the_http_api_has_a_row(broker):
    assert {row.request for row in HTTP_ROWS} == await served_routes(broker)


def case(held):
    """Combinations of two or three rights are most of the table, so ``make slow`` runs them."""
    return pytest.param(
        held, id=str(held), marks=[pytest.mark.slow] * (len(held.allowed) in (2, 3))
    )


@pytest.mark.parametrize("held", [case(held) for held in HOLDINGS])
async def test_user_is_served_exactly_what_its_rights_allow(broker, held):
    await broker.grant(held)

    wrong = {
        name: "served" if is_served else "rejected"
        for name, row in ROWS[held].items()
        if (is_served := await row.is_served(broker)) != row.allows(held)
    }

    assert not wrong, wrong
