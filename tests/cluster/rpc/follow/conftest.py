import pytest

from tests.cluster.rpc.follow.ends import Site


@pytest.fixture(params=["plain", "tls"])
async def site(request, tmp_path):
    async with Site(tmp_path, has_tls=request.param == "tls") as opened:
        yield opened
