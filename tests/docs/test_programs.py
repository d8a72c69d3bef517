"""The Python programs that pages for users show run as they stand."""

import re
import subprocess
import sys
from collections.abc import Iterator

import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.slow]

GRPC_ADDRESS = "127.0.0.1:7092"
KAFKA_ADDRESS = "localhost:9092"


def programs(page: str) -> Iterator[tuple[str, str]]:
    """Yield the page with each program that it shows."""
    for program in re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL):
        yield page, program


PAGES = (
    "docs/delivery.md",
    "docs/jobs.md",
    "docs/kafka.md",
    "docs/keys.md",
    "docs/python-client.md",
    "docs/schemas.md",
    "docs/values.md",
)
SHOWN = [each for page in PAGES for each in programs(page)]


@pytest.fixture(scope="module")
def broker() -> Iterator[BrokerProcess]:
    with BrokerProcess() as running:
        yield running


@pytest.mark.parametrize(
    "program",
    [program for _, program in SHOWN],
    ids=[f"{page}-{number}" for number, (page, _) in enumerate(SHOWN)],
)
def test_program_of_a_page_prints_what_it_found(broker: BrokerProcess, program: str) -> None:
    written = program.replace(GRPC_ADDRESS, broker.grpc_address)
    running = subprocess.Popen(
        [sys.executable, "-u", "-c", written.replace(KAFKA_ADDRESS, broker.kafka_address)],
        stdout=subprocess.PIPE,
        env={"OTTLA_BOOTSTRAP": broker.grpc_address},
    )
    with running:
        assert running.stdout is not None
        line = running.stdout.readline()
        running.kill()

    assert re.match(rb"\w+ \d", line)
