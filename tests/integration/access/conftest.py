import pytest
import pytest_asyncio

from tests.integration.access.secured_broker import CONNECTOR, SecuredBroker
from tests.tools.connect.fake_worker import FakeWorker


@pytest.fixture(scope="module")
def settings():
    """Settings of the broker that a module adds."""
    return {}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def broker(settings):
    with FakeWorker() as worker:
        worker.answer("POST", "/connectors", {"name": CONNECTOR, "config": {"name": CONNECTOR}})
        secured = SecuredBroker({**settings, "http.console.connect.worker": worker.url})
        await secured.start()
        yield secured
        await secured.stop()
