"""A delivery service for each test."""

import pytest

from tests.cluster.coordination.delivery.sharing import Sharing


@pytest.fixture
async def sharing():
    running = Sharing()
    await running.start()
    yield running
    await running.stop()
