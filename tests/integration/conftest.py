"""Real brokers for the tests of this directory.

``make faults`` runs the tests with the mark ``faults``, most of which are here. It needs root and
loop devices. ``LoopDisk`` (``loop_disk.py``) gives a broker its own ext4 or xfs, which a test can
fill, or shut down without a flush so that unsynced data is lost. ``WallClocks``
(``wall_clocks.py``) sets the wall clock of one broker's process. The tests of degraded machines
also need a C compiler and tun devices.
"""

from __future__ import annotations

import gc
import warnings
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ottla.testing.broker_process import BrokerProcess
from ottla.testing.forked_brokers import launch
from tests.integration.wall_clocks import WallClocks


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


@pytest.fixture(scope="session", autouse=True)
def sockets_that_other_peoples_clients_forget() -> Iterator[None]:
    """Let the sockets go that kafka-python leaves open when a broker dies under it.

    They would be found when the run ends, and fail it after the last test.
    """
    yield
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", ResourceWarning)
        gc.collect()
