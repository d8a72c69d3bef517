"""Whole brokers in virtual time: deleted records stay deleted, whatever files a replica has."""

from pathlib import Path

import pytest

from ottla.model.ids import Offset
from simulation.faults import wrong_files
from tests.simulation.small_cluster import running_cluster

DATA = Path("/data")


@pytest.mark.extended
def test_deleted_records_do_not_return_with_an_older_copy_of_the_only_replica():
    with running_cluster() as cluster:
        machine = cluster.machines[0]
        (lone,) = cluster.led_by(machine, "lone")
        assert cluster.is_acknowledged(lone)
        assert cluster.is_acknowledged(lone)
        backup = wrong_files.save(machine.disk, DATA)
        machine.process.delete_before(lone, Offset(1))
        cluster.wait(500)

        machine.kill(power=False)
        machine.has_wrong_files = True
        wrong_files.restore(machine.disk, DATA, backup, whole=False)
        machine.start()
        cluster.wait(2_000)

        partition = machine.process.partition(lone)
        assert partition.is_leader
        assert (partition.start_offset, partition.high_watermark) == (1, 2)


@pytest.mark.extended
def test_deletion_succeeds_without_a_controller():
    with running_cluster() as cluster:
        machine, *others = cluster.machines
        (lone,) = cluster.led_by(machine, "lone")
        assert cluster.is_acknowledged(lone)
        for other in others:
            other.kill(power=False)
        process, results = machine.process, []

        async def delete():
            results.extend(await process.broker.services.offsets.delete_records([(lone, 1)]))

        process.run("delete", lambda: process.spawn(delete()))
        cluster.wait(2_500)

        assert results == [1]
