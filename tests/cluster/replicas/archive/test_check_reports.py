"""What a check reports and logs, and how it recognises a store that has lost its identity."""

import pytest

from ottla.common.runtime.objects import ObjectDeniedError, StoreRejectedError
from ottla.model.archive_repair import (
    ALL_OFFSETS,
    FROM_REPLICA,
    FROM_STORE,
    ArchiveCheck,
    ArchiveReport,
)
from ottla.model.replacing import replace
from ottla.storage.chunks.names import identity_name
from tests.cluster.replicas.archive.damaged import HARMS, Damaged


@pytest.fixture
async def world():
    running = Damaged()
    await running.start()
    yield running
    await running.stop()


async def test_check_of_an_intact_archive_fills_in_the_callers_report(world):
    report, read = ArchiveReport(), []
    world.bucket.before_call = lambda kind, name: kind == "get" and read.append(name)

    await world.repairer.check(world.partition(), ArchiveCheck(), report)

    sizes = [len(world.bucket.objects[each]) for each in read if each.endswith((".log", ".page"))]
    assert report == ArchiveReport(objects=len(sizes), read_bytes=sum(sizes), is_done=True)


async def test_only_a_repair_logs_what_it_has_restored_and_what_stays_unreadable(world, events):
    world.partition().delete_records_before(6)
    for offset in (4, 8):
        world.bucket.lose(world.chunk(offset))

    await world.check()
    await world.repair()

    logged = [events(f"archive.{name}") for name in ("object_unreadable", "repaired")]
    assert [(it["start_offset"], it["source"]) for (it,) in logged] == [(4, ""), (8, FROM_REPLICA)]
    assert [it.is_of_object for it in world.failures.within(world.partition(), ALL_OFFSETS)] == [
        True
    ]


async def test_lost_identity_is_reported_and_only_a_repair_writes_it(world, events):
    world.bucket.lose(name := identity_name(world.objects.prefix))

    for repairs in (False, True):
        (fault,) = (await world.check(repairs=repairs)).faults

        assert (fault.name, fault.start_offset, fault.end_offset) == (name, 0, 0)
        assert (fault.source, name in world.bucket.objects) == (FROM_STORE, repairs)
        assert len(events("archive.identity_restored")) == repairs


@pytest.mark.parametrize("proof", ["/claims/", ".log"])
@pytest.mark.parametrize(
    ("harm", "error"), [("delete", StoreRejectedError), ("deny", ObjectDeniedError)]
)
async def test_store_without_its_identity_needs_a_claim_or_a_first_chunk(world, proof, harm, error):
    await world.collect_all()
    proofs = {name for name in world.bucket.objects if proof in name}
    for name in world.bucket.objects.keys() - proofs:
        HARMS[harm](world.bucket, name)
    await world.objects.check_identity(repairs=False)

    for name in proofs:
        HARMS[harm](world.bucket, name)

    with pytest.raises(error):
        await world.objects.check_identity(repairs=False)


async def test_object_is_garbage_only_if_the_latest_manifest_proves_it(world):
    partition, seen = world.partition(), world.partition().archive

    def may_be_named(entry):
        return world.objects.may_be_named(partition, seen, entry)

    await world.upload()
    assert [await may_be_named(each) for each in (seen.manifest, world.root)] == [False, True]
    world.lose_pages()
    world.restart()
    assert await may_be_named(seen.manifest)
    for archive in (replace(seen, manifest=None, start_offset=seen.end_offset), None):
        await world.set_archive(archive)
        assert not await may_be_named(seen.manifest)
