import pytest_asyncio

from tests.tools.connect.fake_worker import FakeWorker
from tests.tools.console.site import Site


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def site():
    with FakeWorker() as worker:
        running = Site(worker)
        await running.start()
        yield running
        await running.stop()
