"""Tests of whole brokers, each for a feature that spans several packages.

``make faults`` runs the tests with the mark ``faults``, most of which are here. It needs root and
loop devices. ``LoopDisk`` (in ``tests/support``) gives a broker its own ext4 or xfs, which a test
can fill, or shut down without a flush so that unsynced data is lost. ``WallClocks`` sets the wall
clock of one broker's process. The tests of degraded machines also need a C compiler and tun
devices.
"""

import gc
import warnings
from collections.abc import Iterator

import pytest

from tests.support.real_brokers import broker, clocks, shared_broker

__all__ = ["broker", "clocks", "shared_broker"]


@pytest.fixture(scope="session", autouse=True)
def sockets_that_other_peoples_clients_forget() -> Iterator[None]:
    """Let the sockets go that kafka-python leaves open when a broker dies under it.

    They would be found when the run ends, and fail it after the last test.
    """
    yield
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", ResourceWarning)
        gc.collect()
