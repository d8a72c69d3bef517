"""Whoever can open a known location reads and stores the erasures, and no restore misses them."""

import asyncio
import shutil

import pytest

from ottla.cli.backup.restoring import add_erasures
from ottla.cli.erase.status import locations_of
from ottla.cli.failure import CommandError
from ottla.tools.backup.capture import create_backup
from ottla.tools.backup.erasures import erasure_count
from ottla.tools.backup.selection import Selection
from ottla.tools.backup.store import open_backups
from tests.integration.access.secured_broker import TOPIC, rule
from tests.integration.access.test_erasures import KEY, as_user, broker  # noqa: F401


@pytest.fixture
async def store(broker, tmp_path):  # noqa: F811
    """Backups from before an erasure, which a user without rights on the cluster has requested."""
    store = open_backups(tmp_path / "backups")
    await create_backup(broker.admin, store, advance=lambda *_: None)
    await broker.set_rules(rule("delete topic"))
    async with as_user(broker) as admin:
        await admin.erase([TOPIC], keys=[KEY])
    return store


async def test_user_who_may_erase_stores_the_erasure_with_the_backups(broker, store):  # noqa: F811
    async with as_user(broker) as admin:
        await (await locations_of(admin, ())).store_erasures(await admin.describe_erasures())

        (status,) = await admin.describe_erasures()

    assert (erasure_count(store), len(status.confirmed_by)) == (1, 1)


@pytest.mark.extended
async def test_restore_reads_the_erasures_through_a_known_location(broker, store):  # noqa: F811
    selection = Selection(store, topic=TOPIC)

    async with as_user(broker) as admin:
        await add_erasures(admin, selection)

    assert selection.added_erasures == 1


async def test_restore_that_may_not_read_the_erasures_fails(broker, store, tmp_path):  # noqa: F811
    duplicate = await asyncio.to_thread(shutil.copytree, store.location, tmp_path / "duplicate")

    async with as_user(broker) as admin:
        with pytest.raises(CommandError, match="could bring erased records back"):
            await add_erasures(admin, Selection(open_backups(duplicate), topic=TOPIC))
