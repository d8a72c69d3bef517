"""The controller acts only while it certainly is the controller, one request after another."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.driver import CONTROLLER_REQUESTS_MAX, ControllerDriver
from ottla.cluster.quorum.raft.driver import Proposed
from ottla.controller.controller import Controller
from ottla.controller.raft.consensus import Outcome, Role, RoleChanged
from ottla.controller.requests import (
    CreateTopics,
    DeleteTopics,
    NewTopic,
)
from ottla.controller.topics import TopicDefaults
from ottla.model.errors import (
    InconsistentClusterIdError,
    NotControllerError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
    TopicAlreadyExistsError,
)
from ottla.model.ids import BrokerId
from ottla.model.replacing import replace
from tests.cluster.quorum.controller.control_plane import ME, TIMEOUT_MS, ControlPlane, create
from tests.cluster.world import ManualClock, until
from tests.controller.metadata import CLUSTER_ID, registration


class Node(ControlPlane):
    """A node of the quorum whose term and role the test says."""

    def __init__(self) -> None:
        super().__init__(TopicDefaults())
        self.running = asyncio.create_task(self.driver.run())

    def lead(self, term: int) -> None:
        self.driver.role_changed(RoleChanged(Role.LEADER, term, ME))

    def follow(self, term: int, leader: int | None = 2) -> None:
        known = None if leader is None else BrokerId(leader)
        self.driver.role_changed(RoleChanged(Role.FOLLOWER, term, known))

    async def be_active(self, term: int = 1) -> None:
        self.lead(term)
        await asyncio.wait_for(self.driver.wait_active(), 10)
        await self.start_broker(ME)

    async def create_topics(
        self, *names: str, timeout_ms: int = TIMEOUT_MS, validate: bool = False
    ):  # type: ignore[no-untyped-def]
        request = replace(create(*names), validate_only=validate)
        return await self.driver.submit(request, timeout_ms=timeout_ms)


@pytest.fixture
async def node() -> AsyncIterator[Node]:
    made = Node()
    yield made
    made.running.cancel()
    await asyncio.wait([made.running])


async def test_new_leader_is_active_once_its_election_is_applied(node: Node) -> None:
    node.quorum.open.clear()
    node.lead(term=4)
    await asyncio.sleep(0)
    before = node.driver.is_active

    node.quorum.open.set()
    await node.driver.wait_active()

    assert not before
    image = node.machine.image
    assert (image.controller_id, image.controller_epoch) == (ME, 4)


async def test_election_applied_in_a_later_term_does_not_count(node: Node) -> None:
    node.quorum.open.clear()
    node.lead(term=4)
    await asyncio.sleep(0)
    node.follow(term=5)

    node.quorum.open.set()
    for _ in range(5):
        await asyncio.sleep(0)

    assert not node.driver.is_active


async def test_election_without_an_outcome_is_proposed_again(node: Node) -> None:
    node.quorum.failures = [Proposed(Outcome.UNKNOWN)]

    node.lead(term=4)
    await asyncio.wait_for(node.driver.wait_active(), 10)

    assert node.quorum.proposed[0] == node.quorum.proposed[1]


async def test_response_is_given_when_the_change_can_be_seen(node: Node) -> None:
    await node.be_active()

    (created,) = await node.create_topics("web")

    assert created.error is None
    assert "web" in node.metadata.image.topics


async def test_response_waits_until_this_broker_has_carried_it_out(node: Node) -> None:
    await node.be_active()
    late = MetadataCache(node.metadata.image)
    node.driver = ControllerDriver(
        broker_id=ME,
        quorum=node.quorum,
        metadata=late,
        controller=Controller(
            node.machine, new_topic_id=node._new_topic_id, defaults=TopicDefaults()
        ),
        clock=ManualClock(),
        client_id=6,
        new_cluster_id=lambda: CLUSTER_ID,
    )
    running = asyncio.create_task(node.driver.run())
    node.lead(term=1)
    await node.driver.wait_active()
    creating = asyncio.create_task(node.create_topics("web"))
    await until(lambda: "web" in node.machine.image.topics)
    for _ in range(5):
        await asyncio.sleep(0)
    waited = not creating.done()

    late.publish(node.machine.image)

    assert waited
    assert (await creating)[0].error is None
    running.cancel()
    await asyncio.wait([running])


async def test_requests_are_served_one_after_another(node: Node) -> None:
    await node.be_active()

    first, second = await asyncio.gather(node.create_topics("web"), node.create_topics("web"))

    assert first[0].error is None
    assert isinstance(second[0].error, TopicAlreadyExistsError)


async def test_request_refused_as_a_whole_raises_and_the_next_is_served(node: Node) -> None:
    await node.be_active()

    with pytest.raises(InconsistentClusterIdError):
        await node.driver.submit(
            replace(registration(ME), cluster_id="another"), timeout_ms=TIMEOUT_MS
        )

    assert (await node.create_topics("web"))[0].error is None


async def test_decision_that_changes_nothing_is_given_after_a_barrier(node: Node) -> None:
    await node.be_active()
    before = node.quorum.barriers, len(node.quorum.proposed)

    await node.create_topics("web", validate=True)

    assert (node.quorum.barriers, len(node.quorum.proposed)) == (before[0] + 1, before[1])


async def test_deposed_controller_does_not_answer_from_memory(node: Node) -> None:
    await node.be_active()
    node.quorum.failures = [Proposed(Outcome.REFUSED, b"NOT_CONTROLLER")]

    with pytest.raises(NotControllerError):
        await node.driver.submit(DeleteTopics(names=("unknown",)), timeout_ms=TIMEOUT_MS)


@pytest.mark.slow
async def test_large_decision_is_applied_in_several_entries(node: Node) -> None:
    await node.be_active()
    before = len(node.quorum.proposed)
    topics = tuple(NewTopic(name=f"t{n}", partitions=9_000) for n in range(2))

    one = await node.driver.submit(CreateTopics(topics=topics[:1]), timeout_ms=TIMEOUT_MS)
    two = await node.driver.submit(CreateTopics(topics=topics[1:]), timeout_ms=TIMEOUT_MS)
    deleted = await node.driver.submit(DeleteTopics(names=("t0", "t1")), timeout_ms=TIMEOUT_MS)

    assert [one[0].error, two[0].error, *(d.error for d in deleted)] == [None] * 4
    assert len(node.quorum.proposed) - before >= 3
    assert not node.metadata.image.topics


# --- Not the controller ----------------------------------------------------------------


async def test_follower_refuses_and_names_the_leader(node: Node) -> None:
    node.follow(term=3, leader=2)

    with pytest.raises(NotControllerError, match="send the request to broker 2"):
        await node.create_topics("web")


async def test_request_waits_for_a_leader_to_become_active(node: Node) -> None:
    node.quorum.open.clear()
    node.lead(term=1)
    creating = asyncio.create_task(node.create_topics("web"))
    await asyncio.sleep(0)

    node.quorum.open.set()

    # It was decided: no broker is registered that partitions could be placed on.
    assert (await creating)[0].error is not None


async def test_waiting_requests_are_refused_when_leadership_ends(node: Node) -> None:
    node.quorum.open.clear()
    node.lead(term=1)
    creating = asyncio.create_task(node.create_topics("web"))
    await asyncio.sleep(0)

    node.follow(term=2)

    with pytest.raises(NotControllerError):
        await creating


async def test_lost_leadership_leaves_the_outcome_unknown(node: Node) -> None:
    await node.be_active()
    node.quorum.failures = [Proposed(Outcome.UNKNOWN)]

    with pytest.raises(RequestTimedOutError, match="may still take effect"):
        await node.create_topics("web")


async def test_refused_proposal_changed_nothing(node: Node) -> None:
    await node.be_active()
    node.quorum.failures = [Proposed(Outcome.REFUSED, b"NOT_CONTROLLER")]

    with pytest.raises(NotControllerError, match="nothing was changed"):
        await node.create_topics("web")


async def test_full_quorum_asks_to_come_back(node: Node) -> None:
    await node.be_active()
    node.quorum.failures = [Proposed(Outcome.REFUSED, b"THROTTLING_QUOTA_EXCEEDED")]

    with pytest.raises(ThrottlingQuotaExceededError):
        await node.create_topics("web")


# --- Bounds ------------------------------------------------------------------------------


async def test_slow_controller_times_out(node: Node) -> None:
    await node.be_active()
    node.quorum.open.clear()

    with pytest.raises(RequestTimedOutError):
        await node.create_topics("web", timeout_ms=1)

    node.quorum.open.set()


async def test_request_that_was_given_up_is_not_served(node: Node) -> None:
    await node.be_active()
    node.quorum.open.clear()
    first = asyncio.create_task(node.create_topics("first"))
    await asyncio.sleep(0)
    with pytest.raises(RequestTimedOutError):
        await node.create_topics("second", timeout_ms=1)

    node.quorum.open.set()
    await first
    await node.create_topics("third")

    assert set(node.metadata.image.topics) == {"first", "third"}


async def test_too_many_requests_are_refused_at_once(node: Node) -> None:
    await node.be_active()
    node.quorum.open.clear()
    waiting = [asyncio.create_task(node.create_topics("being-served"))]
    # An election, a registration, an unfencing and this.
    await until(lambda: len(node.quorum.proposed) == 4)
    waiting += [
        asyncio.create_task(node.create_topics(f"t{number}"))
        for number in range(CONTROLLER_REQUESTS_MAX)
    ]
    await asyncio.sleep(0)

    with pytest.raises(ThrottlingQuotaExceededError):
        await node.create_topics("one-more")

    for task in waiting:
        task.cancel()
    await asyncio.wait(waiting)
