"""A damaged replica is given up where others are in sync, and copied again from them."""

import asyncio
import errno
import logging
from collections.abc import AsyncIterator

import pytest

from ottla.model.errors import StorageError
from ottla.storage.log.loss_mark import doubt_end, read_loss_mark
from ottla.storage.segment.damage import Damage, DamagedLogError
from tests.cluster.replicas.replication.copying import CopyingWorld, Pair
from tests.cluster.world import DIRECTORY, ME, OTHER, BusyReaders, World, until
from tests.support.batches import batch


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    running = Pair()
    await running.start()
    await running.put_orders()
    await running.one.appended(batch(b"a"), name="orders")
    await running.copied()
    yield running
    await running.stop()


def damage(world: World) -> None:
    """Report the log of ``orders`` as damaged."""
    partition = world.partition("orders")
    where = Damage(path=DIRECTORY / "orders-0", position=0, offset=0, reason="a bit flipped")
    world.replicas.damage_found(partition, DamagedLogError(where))


def damaged_copies(world: World) -> list[str]:
    return [name for name in world.disk.list(DIRECTORY) if name.endswith("-damaged")]


async def test_damaged_copy_is_offline_while_it_counts_as_in_sync(pair: Pair) -> None:
    damage(pair.two)

    assert [str(partition) for partition in pair.two.replicas.offline] == ["orders-0"]
    assert damaged_copies(pair.two) == []


async def test_bad_sector_under_an_append_costs_only_that_replica(pair: Pair) -> None:
    log = pair.two.partition("orders").log
    await until(lambda: log.unwritten_from is None or log.write_behind())
    pair.two.disk.make_unreadable(log.segments.active.log.path, range(512))

    appended = asyncio.ensure_future(pair.one.appended(batch(bytes(200_000)), name="orders"))
    await until(lambda: bool(pair.two.replicas.offline))
    await pair.change(in_sync_replicas=(ME,))
    await appended

    await until(lambda: not pair.two.replicas.offline and pair.two.log_end("orders") == 2)
    assert pair.records(pair.two) == pair.records(pair.one)
    assert pair.two.directory.failure is None


async def test_damaged_copy_is_made_again_once_no_leader_counts_on_it(pair: Pair) -> None:
    damage(pair.two)

    await pair.change(in_sync_replicas=(ME,))

    await until(lambda: pair.two.log_end("orders") == 1)
    assert pair.records(pair.two) == pair.records(pair.one)
    assert len(damaged_copies(pair.two)) == 1


async def test_copy_that_is_found_damaged_at_the_start_is_made_again_at_once(pair: Pair) -> None:
    await pair.change(in_sync_replicas=(ME,))
    await pair.two.stop()
    pair.two.disk.open(DIRECTORY / "orders-0" / "partition.metadata").truncate(0)

    pair.two = CopyingWorld(OTHER, disk=pair.two.disk)
    pair.two.remote, pair.two.image = pair.one, pair.image
    await pair.two.start()

    await until(lambda: pair.two.log_end("orders") == 1)
    assert len(damaged_copies(pair.two)) == 1


async def test_damaged_copy_goes_when_the_new_one_is_in_sync(pair: Pair) -> None:
    damage(pair.two)
    await pair.change(in_sync_replicas=(ME,))

    await pair.change(in_sync_replicas=(ME, OTHER))

    await until(lambda: damaged_copies(pair.two) == [])


async def test_leader_with_damage_leads_no_more(pair: Pair) -> None:
    damage(pair.one)

    with pytest.raises(StorageError, match="a bit flipped"):
        pair.one.replicas.led(next(iter(pair.one.replicas.offline)))


async def test_log_stays_where_no_other_replica_is_in_sync(pair: Pair) -> None:
    await pair.change(in_sync_replicas=(ME,))

    damage(pair.one)

    assert pair.one.replicas.offline == {}
    assert pair.one.partition("orders").is_leader


async def test_copy_found_damaged_that_no_leader_counts_on_is_made_again_at_once(
    pair: Pair,
) -> None:
    await pair.change(in_sync_replicas=(ME,))

    damage(pair.two)

    await until(lambda: damaged_copies(pair.two) and pair.two.replicas.partitions)
    await until(lambda: pair.two.log_end("orders") == 1)


async def test_damaged_copy_leads_with_what_is_sound_if_an_operator_decides_so(pair: Pair) -> None:
    damage(pair.two)
    epoch = pair.image.topics["orders"].partitions[0].leader_epoch + 1

    await pair.change(leader=OTHER, in_sync_replicas=(OTHER,), unclean_epoch=epoch)

    assert pair.two.partition("orders").is_leader
    assert pair.two.log_end("orders") == 1


async def test_damaged_copy_does_not_lead_because_a_controller_did_not_know(pair: Pair) -> None:
    damage(pair.two)

    await pair.change(leader=OTHER)

    assert [str(partition) for partition in pair.two.replicas.offline] == ["orders-0"]


async def test_damage_that_a_truncation_meets_costs_that_copy_and_not_the_directory(
    pair: Pair,
) -> None:
    await pair.two.disconnect()
    await pair.one.append(batch(b"lost"), name="orders", acks=1)
    await pair.change(leader=OTHER, in_sync_replicas=(OTHER,), to=(pair.two,))
    await pair.two.append(batch(b"b", b"c"), name="orders", acks=1)
    length_at = 8
    pair.one.write_behind()
    pair.one.disk.flip_bit(DIRECTORY / "orders-0" / f"{0:020}.log", length_at)

    await pair.change(to=(pair.one,))

    await until(lambda: damaged_copies(pair.one) and pair.one.replicas.partitions)
    await until(lambda: pair.one.log_end("orders") == 3)
    assert pair.one.directory.failure is None
    assert pair.records(pair.one) == pair.records(pair.two)


async def test_offline_replica_of_a_deleted_topic_is_deleted(pair: Pair) -> None:
    damage(pair.two)

    await pair.put(topics={}, topic_names={})

    (left,) = (name for name in pair.two.disk.list(DIRECTORY) if name.startswith("orders"))
    assert left.endswith("-delete")


async def test_damaged_replica_is_not_served_and_is_forgotten_when_it_moves(pair: Pair) -> None:
    name = pair.two.partition("orders").topic_partition
    damage(pair.two)
    with pytest.raises(StorageError, match="offline"):
        pair.two.replicas.hosted(name)

    await pair.change(replicas=(ME,), in_sync_replicas=(ME,))

    assert pair.two.replicas.offline == {}


async def test_damaged_replica_that_an_operator_elects_leads_with_what_is_sound(pair, caplog):
    damage(pair.two)

    await pair.change(leader=OTHER, in_sync_replicas=(OTHER,), unclean_epoch=1)

    assert pair.two.partition("orders").is_leader
    assert pair.two.replicas.offline == {}
    assert "replica.loss_accepted" in caplog.messages


@pytest.mark.parametrize("was_elected_uncleanly", [False, True])
async def test_leader_accepts_no_loss_while_another_is_in_sync(pair, caplog, was_elected_uncleanly):
    if was_elected_uncleanly:
        await pair.change(leader=OTHER, in_sync_replicas=(OTHER, ME), unclean_epoch=1)
    leading = pair.two if was_elected_uncleanly else pair.one

    damage(leading)
    await pair.change()

    assert [str(partition) for partition in leading.replicas.offline] == ["orders-0"]
    assert "replica.loss_accepted" not in caplog.messages


async def test_damage_in_the_only_replica_in_sync_is_logged_once_and_listed(pair, caplog):
    await pair.change(in_sync_replicas=(ME,))

    damage(pair.one)
    damage(pair.one)

    assert caplog.messages.count("replica.damage_found") == 1
    assert list(map(str, pair.one.replicas.damaged_in_use())) == ["orders-0"]


async def test_damage_found_during_a_truncation_leaves_the_log_alone(pair: Pair) -> None:
    await pair.two.disconnect()
    await pair.one.appended(name="orders", acks=1)
    await pair.one.flushed()
    busy = BusyReaders(pair.one.log_thread)
    await pair.change(leader=OTHER)
    await until(lambda: pair.one.partition("orders").is_truncating)

    damage(pair.one)

    busy.end()
    assert pair.one.replicas.offline == {}


@pytest.mark.extended
async def test_repair_is_logged_once(pair: Pair, caplog) -> None:
    caplog.set_level(logging.INFO, logger="ottla")
    damage(pair.two)
    await pair.change(in_sync_replicas=(ME,))

    for _ in range(2):
        await pair.change(in_sync_replicas=(ME, OTHER))

    assert caplog.messages.count("replica.repaired") == 1


async def test_damaged_log_that_cannot_be_removed_is_logged(pair: Pair, caplog) -> None:
    damage(pair.two)
    await pair.change(in_sync_replicas=(ME,))
    for operation in ("rename", "remove"):
        pair.two.disk.fail(operation, errno.EIO, times=100)

    await pair.change(in_sync_replicas=(ME, OTHER))

    await until(lambda: "replica.damaged_not_removed" in caplog.messages)


async def test_damaged_log_that_cannot_be_set_aside_stays_offline(pair: Pair) -> None:
    damage(pair.two)
    pair.two.disk.fail("rename", errno.EIO, times=100)

    await pair.change(in_sync_replicas=(ME,))

    assert pair.two.directory.failure is not None
    assert [str(partition) for partition in pair.two.replicas.offline] == ["orders-0"]


async def test_suspect_log_is_trusted_again_once_it_is_in_sync_without_a_write(pair: Pair) -> None:
    await pair.change(in_sync_replicas=(ME,))
    await pair.two.stop()
    disk, directory = pair.two.disk, DIRECTORY / "orders-0"
    doubt_end(directory, 1, file_system=disk)
    pair.two = CopyingWorld(OTHER, disk=disk)
    pair.two.remote, pair.two.image = pair.one, pair.image
    await pair.two.start()

    async def is_marked() -> bool:
        reading = pair.two.log_thread.submit(read_loss_mark, directory, file_system=disk)
        return await asyncio.wrap_future(reading) is not None

    assert await is_marked()
    await pair.change(in_sync_replicas=(ME, OTHER))
    assert not await is_marked()


async def elect_damaged_replica_on_a_disk_that_fails_with(pair, error_number):
    damage(pair.two)
    pair.two.disk.fail("read", error_number, name_suffix=f"orders-0/{0:020}.log")
    await pair.change(leader=OTHER, in_sync_replicas=(OTHER,), unclean_epoch=1)


async def test_elected_damaged_replica_leads_when_a_transient_error_has_passed(pair):
    await elect_damaged_replica_on_a_disk_that_fails_with(pair, errno.EMFILE)
    assert [str(partition) for partition in pair.two.replicas.offline] == ["orders-0"]

    pair.two.replicas.resume()

    await until(lambda: not pair.two.replicas.offline and pair.two.replicas.partitions)
    await until(lambda: pair.two.partition("orders").is_leader)
    assert pair.two.log_end("orders") == 1


async def test_elected_damaged_replica_stays_offline_if_its_disk_fails(pair):
    await elect_damaged_replica_on_a_disk_that_fails_with(pair, errno.ENXIO)

    (reason,) = pair.two.replicas.offline.values()
    assert "opening orders-0" in str(reason)
