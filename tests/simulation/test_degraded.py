"""A degraded machine slows no client for long, and the checks of that notice when it does."""

import pytest

from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.replacing import replace
from simulation.checks.demotions import Demotions
from simulation.faults.degradations import FAULTS, LOOK_ALIKES
from simulation.faults.planted.catalogue import PLANTED_FAULTS
from simulation.profiles import DEGRADED
from simulation.scenario import run_seed
from simulation.world import Violation
from tests.controller.test_demotions import cluster

pytestmark = pytest.mark.timeout(300)

KINDS = (*FAULTS, *LOOK_ALIKES)


def test_without_demotion_one_slow_disk_slows_writes():
    violation = run_seed(1, PLANTED_FAULTS["no-demotion"].profile).violation

    assert violation is not None
    assert violation.invariant == "HealthySpeed", violation


@pytest.mark.slow
@pytest.mark.parametrize("fault", KINDS)
def test_clients_keep_their_speed_and_only_a_degraded_broker_is_demoted(fault):
    assert run_seed(KINDS.index(fault), DEGRADED).violation is None


def demoted(image, *brokers):
    """Only mark the brokers, and change no partition."""
    demotion = Demotion(cause=DemotionCause.DISK)
    marked = {each: replace(image.brokers[each], demotion=demotion) for each in brokers}
    return replace(image, brokers={**image.brokers, **marked})


@pytest.mark.parametrize(
    ("degraded", "marked", "invariant"),
    [
        ([1], [1], "DemotedLeadsLast"),
        ([2, 3], [2, 3], "MinorityIsDemoted"),
        ([2], [3], "OnlyDegradedIsDemoted"),
    ],
)
def test_wrong_demotion_is_noticed(degraded, marked, invariant):
    image, demotions = cluster().machine.image, Demotions()
    demotions.allow(degraded)

    with pytest.raises(Violation, match=invariant):
        demotions.image_changed(image, demoted(image, *marked))


def test_demotion_that_leaves_one_in_sync_is_noticed():
    metadata, demotions = cluster(1, 2), Demotions()
    before = metadata.machine.image
    metadata.propose("web", 1)
    demotions.allow([2])

    with pytest.raises(Violation, match="DemotionKeepsCopies"):
        demotions.image_changed(before, demoted(metadata.machine.image, 2))
