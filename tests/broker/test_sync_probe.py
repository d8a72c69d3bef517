"""``/syncedz`` passes when another broker can be restarted, and never fails on all brokers."""

from uuid import UUID

import pytest

from ottla.broker.sync_probe import SyncProbe
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.ids import NO_BROKER
from ottla.model.image import ClusterImage, PartitionImage, TopicImage
from ottla.model.replacing import replace
from tests.cluster.serving.services.test_recent_changes import broker as registered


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
WITHOUT_1 = partition(in_sync=(0, 2))

DEMOTED = {"demotion": Demotion(cause=DemotionCause.DISK)}
FULL = {"shutting_down": True}
DOWN = {"fenced": True}


class Broker:
    """Broker 2 of five, which by default have started in the order of their ids."""

    def __init__(self, *partitions, states=(), minimum=2):
        self.states = dict(states)
        self.partitions = partitions
        self.unready = None
        self.is_full = False
        self.probe = SyncProbe(
            2,
            readiness=lambda: self.unready,
            image=self._image,
            is_full=lambda: self.is_full,
            min_insync_replicas=lambda _: minimum,
        )

    def _image(self):
        topic = TopicImage(topic_id=UUID(int=1), name="web", partitions=self.partitions, configs={})
        brokers = {
            each: replace(registered(each), **{"broker_epoch": each, **self.states.get(each, {})})
            for each in range(5)
        }
        return ClusterImage(cluster_id="c", brokers=brokers, topics={"web": topic})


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


@pytest.mark.parametrize("state", [DEMOTED, FULL, DOWN, {}])
def test_strict_probe_fails_while_a_partition_misses_any_broker(state):
    broker = Broker(IN_SYNC)
    assert (broker.probe(), broker.probe.strictly()) == (None, None)

    broker.partitions, broker.states = (WITHOUT_1,), {1: state}

    assert broker.probe.strictly().startswith("Broker 1 (")
    assert broker.probe() is None


@pytest.mark.parametrize("state", [DEMOTED, FULL])
def test_broker_that_is_set_aside_fails_even_after_it_has_passed(state):
    broker = Broker(IN_SYNC)
    broker.probe()

    broker.partitions, broker.states = (LAGGING,), {2: state}

    assert broker.probe().startswith("Broker 2 (")


def test_rollout_halts_with_the_reason_until_the_demoted_broker_is_back():
    broker = Broker(WITHOUT_1, states={1: DEMOTED})
    assert broker.probe() == (
        "Broker 1 (demoted because of its disk) is out of sync for 1 partition that has no in-sync "
        "replica to spare. Until it is back, restarting any other broker can stop writes."
    )

    broker.partitions, broker.states = (IN_SYNC,), {}

    assert broker.probe() is None


def test_longest_running_healthy_broker_stays_ready_after_an_outage():
    broker = Broker(WITHOUT_1, states={0: {"broker_epoch": 9}, 1: DEMOTED})

    assert broker.probe() is None
    assert broker.probe.strictly() is not None


@pytest.mark.parametrize(
    ("lacking", "minimum"),
    [(partition(replicas=(0, 1, 2, 3, 4), in_sync=(0, 1, 3, 4)), 3), (LAGGING, 1)],
)
def test_restarted_demoted_broker_passes_where_a_replica_can_be_spared(lacking, minimum):
    broker = Broker(lacking, states={2: DEMOTED}, minimum=minimum)

    assert (broker.probe(), broker.probe.strictly()) == (None, None)


def test_broker_that_shares_no_partition_with_the_demoted_one_still_halts_a_rollout():
    broker = Broker(partition(replicas=(0, 3, 4), in_sync=(0, 3)), states={4: DEMOTED})

    assert broker.probe().startswith("Broker 4 (")


def test_disks_that_are_all_full_halt_no_restart():
    broker = Broker(LAGGING, states={0: FULL, 1: FULL, 2: FULL})

    assert (broker.probe(), broker.probe.strictly()) == (None, None)
