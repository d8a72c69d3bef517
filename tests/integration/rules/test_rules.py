"""Every rule has the same outcome through every interface.

The table's rows are in the files ``*_rules.py``, and its columns are ``INTERFACES``. A cell is
absent only if its interface ``lacks`` an operation, and differs only if its row names the part of
Kafka's contract that demands that.

To add a rule, write a row. If it needs a new operation, add that to ``OPERATIONS``, and to each
interface as a method or in ``lacks``. All cells share one broker, so a row uses new names.
"""

import importlib
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
import pytest_asyncio

from tests.integration.rules.command_line import CommandLine
from tests.integration.rules.console import Console
from tests.integration.rules.grpc_calls import Grpc
from tests.integration.rules.http_api import Http
from tests.integration.rules.interface import OPERATIONS, RejectedError
from tests.integration.rules.kafka import Kafka
from tests.integration.rules.python_clients import AsyncClient, BlockingClient
from tests.integration.rules.rule import RULES, Rejected
from tests.integration.rules.site import Site

pytestmark = pytest.mark.asyncio(loop_scope="module")

INTERFACES = (AsyncClient, BlockingClient, CommandLine, Grpc, Http, Console, Kafka)

for path in sorted(Path(__file__).parent.glob("*_rules.py")):
    if not path.match("test_*"):
        importlib.import_module(f"tests.integration.rules.{path.stem}")

CELLS = [
    pytest.param(
        rule,
        kind,
        id=f"{rule.attempt.__name__}-{kind.name}",
        marks=[pytest.mark.slow] if rule.operations & kind.slow else [],
    )
    for rule in RULES
    for kind in INTERFACES
    if not rule.operations & kind.lacks
]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def interfaces(tmp_path_factory):
    site = Site(tmp_path_factory.mktemp("rules"))
    started = {kind: kind(site) for kind in INTERFACES}
    async with AsyncExitStack() as stack:
        for each in (site, *started.values()):
            await each.start()
            stack.push_async_callback(each.stop)
        yield started


@pytest.mark.parametrize(("rule", "kind"), CELLS)
async def test_rule_holds(interfaces, rule, kind):
    expected = rule.kafka.outcome if kind is Kafka and rule.kafka else rule.outcome
    via = interfaces[kind]

    if isinstance(expected, Rejected):
        with pytest.raises(RejectedError) as raised:
            await rule.attempt(via.site, via)
        assert expected.text.lower() in str(raised.value).lower()
    else:
        assert await rule.attempt(via.site, via) == expected


@pytest.mark.parametrize("kind", INTERFACES)
async def test_interface_lacks_exactly_the_operations_that_it_does_not_implement(kind):
    assert {name for name in OPERATIONS if not hasattr(kind, name)} == kind.lacks


async def test_rules_use_every_operation_and_no_other():
    assert {name for rule in RULES for name in rule.operations} == OPERATIONS.keys()
