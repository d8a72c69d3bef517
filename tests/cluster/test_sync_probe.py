"""``/syncedz`` waits once after a start, and only for replicas that can and must catch up."""

from uuid import UUID

from ottla.broker.sync_probe import SyncProbe
from ottla.model.ids import NO_BROKER
from ottla.model.image import ClusterImage, PartitionImage, TopicImage


def partition(*, replicas=(0, 1, 2), in_sync=(0, 1), leader=0, adding=()):
    return PartitionImage(
        replicas=replicas,
        in_sync_replicas=in_sync,
        eligible_leader_replicas=(),
        leader=leader,
        leader_epoch=1,
        partition_epoch=1,
        adding_replicas=adding,
    )


LAGGING = partition()
IN_SYNC = partition(in_sync=(0, 1, 2))


class Broker:
    """Broker 2."""

    def __init__(self, *partitions):
        self.partitions = partitions
        self.unready = None
        self.is_full = False
        self.probe = SyncProbe(
            2, readiness=lambda: self.unready, image=self._image, is_full=lambda: self.is_full
        )

    def _image(self):
        topic = TopicImage(topic_id=UUID(int=1), name="web", partitions=self.partitions, configs={})
        return ClusterImage(cluster_id="c", topics={"web": topic})


def test_probe_fails_until_every_replica_is_in_sync():
    broker = Broker(LAGGING, IN_SYNC, LAGGING)
    assert broker.probe() == "The broker is not yet in sync for 2 partitions."

    broker.partitions = (IN_SYNC, IN_SYNC, LAGGING)
    assert broker.probe() == "The broker is not yet in sync for 1 partition."

    broker.partitions = (IN_SYNC, IN_SYNC, IN_SYNC)
    assert broker.probe() is None


def test_probe_waits_only_while_the_disk_has_space_to_catch_up():
    broker = Broker(LAGGING)
    broker.is_full = True
    assert broker.probe() is None

    broker.is_full = False
    assert broker.probe() == "The broker is not yet in sync for 1 partition."


def test_probe_that_has_passed_does_not_wait_again():
    broker = Broker(IN_SYNC)
    broker.probe()

    broker.partitions = (LAGGING,)

    assert broker.probe() is None


def test_probe_that_has_passed_still_fails_with_readiness():
    broker = Broker(IN_SYNC)
    broker.probe()

    broker.unready = "The broker is stopping."

    assert broker.probe() == "The broker is stopping."


def test_outdated_image_of_a_starting_broker_does_not_end_the_wait():
    broker = Broker(IN_SYNC)
    broker.unready = "The broker is starting."
    assert broker.probe() == "The broker is starting."

    broker.unready, broker.partitions = None, (LAGGING,)

    assert broker.probe() is not None


def test_partition_without_a_leader_is_ignored():
    assert Broker(partition(in_sync=(0,), leader=NO_BROKER)).probe() is None


def test_replica_that_a_reassignment_adds_is_ignored():
    assert Broker(partition(adding=(2,))).probe() is None


def test_replicas_of_other_brokers_are_ignored():
    assert Broker(partition(in_sync=(0, 2)), partition(replicas=(0, 1, 3))).probe() is None
