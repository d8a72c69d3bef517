"""Whole brokers in virtual time: beside damaged replicas, a complete one leads and no other."""

from pathlib import Path

import pytest

from ottla.model.ids import NO_BROKER, TopicPartition
from tests.simulation.small_cluster import running_cluster

WEB = TopicPartition("web", 0)
LOG = Path("/data/web-0/00000000000000000000.log")


@pytest.mark.extended
@pytest.mark.parametrize("misses_a_record", [False, True])
def test_replica_that_stopped_first_leads_only_if_it_is_complete(misses_a_record):
    with running_cluster() as cluster:
        assert cluster.is_acknowledged(WEB)
        for machine in cluster.machines:
            machine.stop()
            cluster.until(lambda stopping=machine: stopping.process is None, 15_000)
            cluster.wait(1_500)
            if misses_a_record and machine.id == 0:
                assert cluster.is_acknowledged(WEB)
        for machine in cluster.machines[1:]:
            machine.has_wrong_files = True
            log = machine.disk.open(LOG)
            log.truncate(log.size - 10)
            log.sync()
            log.close()

        for machine in cluster.machines:
            machine.start()
        cluster.wait(6_000)

        assert all(machine.process.is_serving for machine in cluster.machines)
        partition = cluster.image.partition(WEB)
        assert (partition.leader == NO_BROKER) == misses_a_record
        if not misses_a_record:
            assert len(partition.in_sync_replicas) == 3
            ends = [each.process.partition(WEB).log.log_end_offset for each in cluster.machines]
            assert ends == [1, 1, 1]
