"""An erasure waits for every location of backups, and ``ottla erase`` gives it to them."""

import asyncio
import json
import shutil

import pytest

from ottla.cli.main import run
from ottla.client.admin.backup_reports import BackupReport
from ottla.model.erasure_requests import HolderKind
from ottla.tools.backup.erased_copies import Locations
from ottla.tools.backup.erasures import current_image, erasure_count
from ottla.tools.backup.location import Location, follow_erasures, path_in
from ottla.tools.backup.store import open_backups
from tests.tools.backup.test_erasures import KEPT, fill, records
from tests.tools.backup.test_format import SAMPLE
from tests.tools.backup.world import eventually


@pytest.fixture
async def backups(world, source, tmp_path):
    """A directory with one backup of Ann's records."""
    world.store = open_backups(tmp_path / "backups")
    await fill(source)
    await world.back_up(source)
    return tmp_path / "backups"


@pytest.fixture
def ottla(capsys):
    async def run_in(cluster, *words):
        capsys.readouterr()
        status = await asyncio.to_thread(run, [*map(str, words), "--bootstrap", cluster.address])
        return status, capsys.readouterr()

    return run_in


async def erase_ann(cluster):
    await cluster.admin.erase(["web"], keys=[b"ann"], erasure_id="ann")


async def waited_for(cluster):
    """Return the paths of the locations that lack the last erasure."""
    holders = (await cluster.admin.describe_erasures())[-1].holders
    return [path_in(each.name) for each in holders if each.kind is HolderKind.BACKUPS]


@pytest.mark.extended
async def test_erasure_waits_for_a_location_until_its_next_backup(world, source, backups):
    await erase_ann(source)
    assert await waited_for(source) == [str(backups)]

    await world.back_up(source)

    assert await waited_for(source) == []


@pytest.mark.extended
async def test_location_is_recorded_before_it_has_any_record(world, source):
    await fill(source)
    world.disk.pause()
    backup = asyncio.create_task(world.back_up(source))
    await world.disk.reached()

    await erase_ann(source)

    assert await waited_for(source) == ["/backups"]
    world.disk.resume()
    await backup


async def test_status_stores_an_erasure_in_the_location_without_any_option(
    world, source, backups, ottla
):
    await erase_ann(source)

    _, printed = await ottla(source, "erase", "status", "--json")

    ((held,),) = (each["backups"] for each in json.loads(printed.out))
    assert (held["location"], held["numbers"]) == (str(backups), [1])
    assert await waited_for(source) == []
    assert await records(await world.restored()) == KEPT


async def test_moved_directory_is_named_until_the_status_is_given_its_new_path(
    source, backups, ottla
):
    moved = backups.rename(backups.with_name("moved"))
    await erase_ann(source)

    status, printed = await ottla(source, "erase", "status", "ann")
    assert (status, f"they are not in {backups} on this machine" in printed.out) == (1, True)
    assert not backups.exists()

    await ottla(source, "erase", "status", "ann", "--backups", moved)
    assert await waited_for(source) == []
    await source.admin.erase(["web"], keys=[b"bob"])
    assert await waited_for(source) == [str(moved)]


@pytest.mark.extended
async def test_new_location_at_the_same_path_does_not_confirm_for_the_earlier_one(
    world, source, backups, ottla
):
    backups.rename(backups.with_name("last year"))
    await world.back_up(source)
    await erase_ann(source)

    await ottla(source, "erase", "status")

    assert (await waited_for(source), erasure_count(world.store)) == ([str(backups)], 1)


@pytest.mark.extended
async def test_duplicate_does_not_confirm_for_its_original_and_is_waited_for_from_then_on(
    source, backups
):
    duplicate = shutil.copytree(backups, backups.with_name("offsite"))
    await erase_ann(source)
    cluster_id = (await source.admin.describe_cluster()).cluster_id

    await Locations(source.admin, cluster_id).add(str(duplicate))
    assert await waited_for(source) == [str(backups)]

    shutil.copytree(backups, duplicate, dirs_exist_ok=True)
    await Locations(source.admin, cluster_id).add(str(duplicate))
    await source.admin.erase(["web"], keys=[b"bob"])
    assert await waited_for(source) == [str(backups), str(duplicate)]


def test_directory_that_another_machine_mounts_is_the_same_location(tmp_path):
    (tmp_path / "ottla-backup").write_text("version=1\n")

    first, second = (Location.claimed(open_backups(tmp_path), "shop", host=it) for it in "ab")

    assert second.name == first.name == f"a:{tmp_path}#{first.name[-4:]}"


@pytest.mark.extended
async def test_restored_cluster_gives_its_erasures_to_its_source_s_location_only_on_request(
    world, backups, ottla
):
    restored = await world.restored()
    await erase_ann(restored)

    await ottla(restored, "erase", "status")
    assert (await waited_for(restored), world.select().added_erasures) == ([str(backups)], 0)

    await ottla(restored, "erase", "status", "--backups", backups)
    assert await waited_for(restored) == []
    await restored.admin.erase(["web"], keys=[b"bob"])
    await ottla(restored, "erase", "status")
    assert await records(await world.restored()) == KEPT[1:]


@pytest.mark.extended
async def test_restored_cluster_knows_that_its_location_has_the_restored_erasures(
    world, source, backups, ottla
):
    await erase_ann(source)
    await ottla(source, "erase", "status")

    assert await waited_for(await world.restored()) == []


async def test_nothing_is_erased_if_a_named_location_is_of_another_cluster(source, tmp_path, ottla):
    location = shutil.copytree(SAMPLE.location, tmp_path / "backups")

    status, printed = await ottla(
        source, "erase", "web", "--key", "a", "--yes", "--backups", location
    )

    assert (status, "has backups of cluster" in printed.err) == (1, True)
    assert (await current_image(source.admin)).erasures == ()


@pytest.mark.slow
async def test_continuous_backups_store_an_erasure_without_a_backup(world, source, backups):
    warnings = []
    following = asyncio.create_task(
        follow_erasures(source.admin, world.store, asyncio.to_thread, warnings.append)
    )

    async def is_stored():
        return not await waited_for(source)

    for key in (b"ann", b"bob"):
        await source.admin.erase(["web"], keys=[key])
        await eventually(is_stored)

    following.cancel()
    assert (erasure_count(world.store), world.store.numbers(), warnings) == (2, [1], [])


@pytest.mark.extended
@pytest.mark.parametrize("is_reachable", [True, False])
async def test_report_of_continuous_backups_tells_when_the_records_expire(
    world, source, backups, is_reachable
):
    await erase_ann(source)
    statuses, manifest = await source.admin.describe_erasures(), world.store.manifest(1)
    report = BackupReport(
        cluster_id="", interval_ms=1, time_ms=0, has_backup=True, location=str(backups), keep_ms=500
    )
    if not is_reachable:
        shutil.rmtree(backups)

    ((held,),) = await Locations(source.admin, manifest.cluster_id).held(statuses, report)

    newest_ms = manifest.time_ms if is_reachable else statuses[0].requested_at_ms
    assert (held.numbers, held.expires_ms) == ((1,) * is_reachable, newest_ms + 500)


@pytest.mark.extended
async def test_unreachable_location_has_no_records_once_the_earlier_backups_are_pruned(
    source, backups
):
    await erase_ann(source)
    statuses = await source.admin.describe_erasures()
    report = BackupReport(
        cluster_id="",
        interval_ms=1,
        time_ms=0,
        has_backup=True,
        location=str(backups),
        oldest_ms=statuses[0].requested_at_ms + 1,
    )
    shutil.rmtree(backups)

    assert await Locations(source.admin, "").held(statuses, report) == [[]]
