"""SeaweedFS and Azurite keep the contract of an object store, and rejections are explained."""

import base64

import pytest

from ottla.common.runtime.objects import StoreRejectedError
from ottla.common.runtime.stores import open_store
from tests.common.runtime.stores.test_conformance import *  # noqa: F403

pytestmark = [pytest.mark.buckets, pytest.mark.timeout(180)]


@pytest.fixture
def store(server, tmp_path):
    opened = open_store(server.url(tmp_path.name))
    yield opened
    opened.close()


async def test_a_wrong_key_is_rejected(server, monkeypatch):
    for name in ("AWS_SECRET_ACCESS_KEY", "AZURE_STORAGE_ACCOUNT_KEY"):
        monkeypatch.setenv(name, base64.b64encode(b"wrong").decode())
    with pytest.raises(StoreRejectedError, match="credentials are wrong"):
        await open_store(server.url()).check()


async def test_a_mistyped_bucket_is_rejected_and_not_created(server):
    store = open_store(server.url(bucket="mistyped"))
    for call in (lambda: store.put("a", b""), lambda: store.get("a"), store.check):
        with pytest.raises(StoreRejectedError, match="the bucket mistyped does not exist"):
            await call()


async def test_a_listing_and_a_deletion_of_several_pages_are_complete(store):
    expected = [f"many/{number:04}" for number in range(1_100)]
    for name in expected:
        await store.put(name, b"")
    assert [each.name for each in await store.list("many")] == expected
    await store.delete(expected[1:])
    assert await store.children("many") == ["0000"]
