from __future__ import annotations

import pytest_asyncio

from tests.access.secured_broker import CONNECTOR, SecuredBroker
from tests.connect.fake_worker import FakeWorker


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def broker():
    with FakeWorker() as worker:
        worker.answer("POST", "/connectors", {"name": CONNECTOR, "config": {"name": CONNECTOR}})
        secured = SecuredBroker(worker.url)
        await secured.start()
        yield secured
        await secured.stop()
