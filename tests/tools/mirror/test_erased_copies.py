"""A mirror continues after an erasure from its copy, and does not copy those records again."""

import pytest

from ottla.cli.erase.status import locations_of, reports_of
from ottla.tools.backup.erasures import current_image, put_erasures
from ottla.tools.mirror.target import Target


@pytest.mark.extended
async def test_mirror_continues_after_an_erasure_from_its_copy(move):
    log = move.old.create("web")
    log.write(b"old", key=b"ann")
    await move.copy("web")
    await move.new.admin.erase(["web"], keys=[b"ann"])
    log.write(b"new", key=b"ann")

    await move.copy("web")

    assert (await move.records("web"))[-1] == (1, b"new")


async def test_erased_records_are_not_copied_again_into_a_restored_copy(move):
    log = move.old.create("web")
    await move.copy("web")
    await move.world.back_up(move.new)
    log.elect()
    log.write(b"erased", key=b"ann")
    log.write(b"kept", key=b"bob")
    await move.copy("web")
    await move.new.admin.erase(["web"], keys=[b"ann"])
    put_erasures(move.world.store, (await current_image(move.new.admin)).erasures)
    move.new = await move.world.restored()
    move.target = Target(move.new.admin)

    await move.copy("web")

    assert await move.records("web") == [(1, b"kept")]


async def test_source_of_a_copy_is_reported_as_still_having_the_records(move):
    move.old.create("web").write(b"a")
    await move.copy("web")
    await move.new.create("own")

    admin = move.new.admin
    await admin.erase(["web", "own"], keys=[b"ann"])

    (found,) = await reports_of(
        admin, await admin.describe_erasures(), await locations_of(admin, ())
    )

    assert [(each.topic, bool(each.source)) for each in found.mirrors] == [("web", True)]
