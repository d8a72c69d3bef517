"""Fixtures with a real broker process, for the ``conftest.py`` of each ``integration`` folder."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ottla.testing.broker_process import BrokerProcess
from ottla.testing.forked_brokers import launch
from tests.support.wall_clocks import WallClocks


@pytest.fixture
def broker(tmp_path: Path) -> Iterator[BrokerProcess]:
    """A broker of its own for one test, with data that survives restarts."""
    with BrokerProcess(data_directory=tmp_path / "data") as process:
        yield process


@pytest.fixture(scope="module")
def shared_broker() -> Iterator[BrokerProcess]:
    """An ephemeral broker for the tests of one file, each on topics of its own."""
    with BrokerProcess(launcher=launch) as process:
        yield process


@pytest.fixture
def clocks(tmp_path: Path) -> Iterator[WallClocks]:
    """A launcher of brokers whose wall clocks the test can set."""
    with closing(WallClocks(tmp_path)) as launcher:
        yield launcher
