"""A world with transactions for each test."""

from collections.abc import AsyncIterator

import pytest

from tests.cluster.coordination.transactions.transactional_world import TransactionalWorld


@pytest.fixture
async def world() -> AsyncIterator[TransactionalWorld]:
    """Hosted partitions, with the topic ``web`` of two partitions."""
    running = TransactionalWorld()
    await running.start()
    await running.create_topic("web", partitions=2)
    yield running
    await running.stop()
