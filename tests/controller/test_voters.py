"""The controller makes only running brokers voters, and the metadata follows every change."""

import pytest

from ottla.common.config.addresses import Address
from ottla.controller.raft.voters import VOTERS_MAX, Voter
from ottla.controller.records import AnswerOutcome
from ottla.controller.requests import AddVoter, ReadmitVoter, RemoveVoter, UnregisterBroker
from ottla.controller.state_machine import MetadataStateMachine
from ottla.model.errors import (
    BrokerIdNotRegisteredError,
    InconsistentVoterSetError,
    InvalidRequestError,
    ThrottlingQuotaExceededError,
)
from tests.controller.metadata import Metadata, directory_id, election


class Cluster(Metadata):
    """Founder 1 and observer 2, and the quorum as the controller's broker sees it."""

    def __init__(self, **options):
        super().__init__(quorum=self, **options)
        self.founders = frozenset({1})
        self.linked = {2: directory_id(2)}
        self.register(1, directory=1, voter=True)
        self.start(2, directory=2)

    @property
    def image(self):
        return self.machine.image

    @property
    def committed_voters(self):
        return self.image.voter_ids or self.founders

    def address_of(self, broker_id):
        return Address(f"host-{broker_id}", 7092)

    def linked_directory(self, broker_id):
        return self.linked.get(broker_id)


ADD, REMOVE = AddVoter(broker_id=2), RemoveVoter(broker_id=2)


def test_broker_becomes_a_voter_with_its_directory_and_address():
    cluster = Cluster()

    decision = cluster.controller.decide(ADD, 0)
    cluster.carry_out(decision)

    assert decision.voter_change.voters == tuple(
        Voter(each, directory_id(each), cluster.address_of(each)) for each in (1, 2)
    )
    assert cluster.image.voters == {1: directory_id(1), 2: directory_id(2)}


@pytest.mark.parametrize("request_", [AddVoter(broker_id=1), REMOVE])
def test_repeated_change_does_nothing(request_):
    decision = Cluster().controller.decide(request_, 0)

    assert (decision.steps, decision.voter_change) == ((), None)


def test_unknown_broker_cannot_become_a_voter():
    with pytest.raises(BrokerIdNotRegisteredError, match="no broker 9"):
        Cluster().submit(AddVoter(broker_id=9))


def test_stopped_broker_cannot_become_a_voter():
    cluster = Cluster()
    cluster.fence(2)
    cluster.linked.clear()

    with pytest.raises(InvalidRequestError, match="broker 2 is not running"):
        cluster.submit(ADD)


def test_broker_that_is_linked_with_another_directory_must_register_first():
    cluster = Cluster()
    cluster.linked[2] = directory_id(9)

    with pytest.raises(ThrottlingQuotaExceededError, match="registered data directory"):
        cluster.submit(ADD)


def test_number_of_voters_is_bounded():
    cluster = Cluster()
    cluster.founders = frozenset(range(10, 10 + VOTERS_MAX))

    with pytest.raises(InvalidRequestError, match="remove one first"):
        cluster.submit(ADD)


def test_only_voter_cannot_be_removed():
    with pytest.raises(InvalidRequestError, match="the only voter"):
        Cluster().submit(RemoveVoter(broker_id=1))


def test_added_voter_needs_readmission_after_losing_its_directory():
    cluster = Cluster()
    cluster.submit(ADD)
    cluster.fence(2)
    with pytest.raises(InconsistentVoterSetError):
        cluster.register(2, incarnation=2, directory=9)

    cluster.submit(ReadmitVoter(broker_id=2, directory_id=directory_id(9)))

    cluster.register(2, incarnation=2, directory=9)


def test_removed_founder_is_an_ordinary_broker_whatever_it_claims():
    cluster = Cluster()
    cluster.submit(ADD)
    cluster.submit(RemoveVoter(broker_id=1))

    cluster.register(1, incarnation=2, directory=9, voter=True)

    assert cluster.image.voters.keys() == {2}
    cluster.submit(UnregisterBroker(broker_id=1))


def test_change_is_applied_after_another_controller_has_taken_over():
    cluster = Cluster()
    (entry,) = cluster.entries(cluster.controller.decide(ADD, 0))
    cluster.append(election(broker=2, epoch=5, sequence=1, client_id=8))

    assert cluster.append(entry).outcome is AnswerOutcome.APPLIED
    assert cluster.image.voter_ids == {1, 2}


def test_voters_survive_a_snapshot_also_if_one_has_never_registered():
    cluster, restored = Cluster(), MetadataStateMachine()
    cluster.founders = frozenset({1, 3, 4})
    cluster.submit(ADD)

    restored.restore(cluster.image.metadata_offset, cluster.machine.snapshot())

    assert restored.image.voter_ids == {1, 2, 3, 4}
    assert restored.image.voters == cluster.image.voters
