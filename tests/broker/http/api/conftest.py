import pytest_asyncio

from tests.broker.http.api.served import served


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api():
    async with served() as running:
        yield running
