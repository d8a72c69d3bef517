"""Brokers ask each other about transactions as if the other's services were their own."""

from collections.abc import AsyncIterator, Sequence
from uuid import UUID

import grpc
import pytest

from ottla.cluster.api.transactions import Leadership, Outcome, TransactionMarker
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.transaction_markers import BrokerTransactionCoordinators, RemoteMarkers
from ottla.cluster.rpc.transaction_markers_servicer import TransactionMarkersServicer
from ottla.common.config.addresses import Address
from ottla.model.errors import (
    BrokerNotAvailableError,
    NotCoordinatorError,
    NotLeaderOrFollowerError,
    TransactionAbortableError,
)
from ottla.model.ids import BrokerId, ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity
from tests.broker.kafka.transactions.scripted import ScriptedTransactions

ME, OTHER = BrokerId(1), BrokerId(2)
PRODUCER = ProducerIdentity(ProducerId(7), ProducerEpoch(3))
WEB = [TopicPartition("web", number) for number in range(2)]
MARKER = TransactionMarker(
    PRODUCER,
    coordinator_epoch=4,
    commit=True,
    partitions=WEB,
    epoch_is_raised=True,
    leaderships=(Leadership(UUID(int=5), 0), Leadership(UUID(int=5), 8)),
    coordinator_partition=0,
)


class Leader:
    """Notes which markers it is to write."""

    def __init__(self) -> None:
        self.written: list[TransactionMarker] = []

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        self.written += markers
        return [[None, NotLeaderOrFollowerError("another")] for _ in markers]


class OtherBroker:
    """Leads and coordinates behind a port of this machine."""

    async def start(self) -> None:
        self.leader = Leader()
        self.transactions = ScriptedTransactions()
        self.server = grpc.aio.server()
        TransactionMarkersServicer(self.leader, self.transactions).add_to(self.server)
        self.address = Address("127.0.0.1", self.server.add_insecure_port("127.0.0.1:0"))
        await self.server.start()
        self.channels = BrokerChannels()

    async def stop(self) -> None:
        await self.channels.close()
        await self.server.stop(None)

    def markers(self, *, life: bytes = b"first") -> RemoteMarkers:
        return RemoteMarkers(
            self.channels, lambda _: self.address, broker_id=ME, incarnation_id=life
        )

    def coordinators(self, here: ScriptedTransactions) -> BrokerTransactionCoordinators:
        return BrokerTransactionCoordinators(
            lambda: here, self.channels, lambda _: self.address, broker_id=ME
        )


@pytest.fixture
async def other() -> AsyncIterator[OtherBroker]:
    running = OtherBroker()
    await running.start()
    yield running
    await running.stop()


async def test_marker_arrives_as_it_was_sent(other: OtherBroker) -> None:
    ((first, second),) = await other.markers().at(OTHER).write_markers([MARKER])

    assert other.leader.written == [MARKER]
    assert first is None
    assert isinstance(second, NotLeaderOrFollowerError)


async def test_request_that_comes_after_a_later_one_is_refused(other: OtherBroker) -> None:
    sent_first = other.markers()
    sent_later = other.markers()
    await sent_later.at(OTHER).write_markers([MARKER])
    await sent_later.at(OTHER).write_markers([MARKER])

    with pytest.raises(BrokerNotAvailableError, match="obsolete"):
        await sent_first.at(OTHER).write_markers([MARKER])

    assert len(other.leader.written) == 2


async def test_coordinator_that_restarts_counts_from_zero(other: OtherBroker) -> None:
    await other.markers().at(OTHER).write_markers([MARKER])

    await other.markers(life=b"second").at(OTHER).write_markers([MARKER])

    assert len(other.leader.written) == 2


async def test_coordinator_here_is_asked_directly(other: OtherBroker) -> None:
    here = ScriptedTransactions()
    here.coordinator = ME

    await other.coordinators(here).add_partitions("payments", PRODUCER, WEB)

    assert here.requested == [("add", "payments", PRODUCER, WEB, False)]
    assert other.transactions.requested == []


async def test_coordinator_elsewhere_answers_for_each_partition(other: OtherBroker) -> None:
    here = ScriptedTransactions()
    here.coordinator = OTHER
    other.transactions.outcomes = [None, TransactionAbortableError("not in it")]

    outcomes = await other.coordinators(here).add_partitions(
        "payments", PRODUCER, WEB, verify_only=True
    )

    assert other.transactions.requested == [("add", "payments", PRODUCER, WEB, True)]
    assert outcomes[0] is None
    assert isinstance(outcomes[1], TransactionAbortableError)


async def test_refusal_of_a_coordinator_elsewhere_is_raised_here(other: OtherBroker) -> None:
    here = ScriptedTransactions()
    here.coordinator = OTHER
    other.transactions.outcomes = NotCoordinatorError("another by now")

    with pytest.raises(NotCoordinatorError, match="another by now"):
        await other.coordinators(here).add_partitions("payments", PRODUCER, WEB)
