"""A member's leave reaches its coordinator, also if it was sent to another broker."""

import pytest

from ottla.cluster.serving.subscribe.calls import Done
from ottla.cluster.serving.subscribe.leaves import LeaveForwarding
from ottla.cluster.serving.subscribe.peers import Peers
from ottla.coordinator.requests import ConsumerHeartbeat, LeaveGroup, LeavingMember
from ottla.coordinator.share.requests import ShareHeartbeat
from ottla.model.errors import NotCoordinatorError
from tests.cluster.world import ME, OTHER, ManualClock

WHO = {"group_id": "g", "member_id": "m", "client_id": "", "client_host": ""}


class FormerCoordinator:
    """The groups of a broker that coordinates none, and its link to the one that does."""

    def __init__(self, *rejections, coordinator=OTHER):
        self.calls, self._rejections, self._coordinator = [], list(rejections), coordinator
        self.service = LeaveForwarding(self, Peers(None, self, lambda _: self, ManualClock()), ME)

    async def coordinator_of(self, _group_id):
        return self._coordinator

    async def submit(self, _request):
        raise NotCoordinatorError("moved")

    async def call(self, call):
        if self._rejections:
            raise self._rejections.pop()
        self.calls.append((call.member.group_id, call.member.member_id, call.is_shared))
        return Done()


@pytest.mark.parametrize(
    "leave",
    [
        LeaveGroup(group_id="g", members=[LeavingMember(member_id="m")]),
        ConsumerHeartbeat(member_epoch=-1, **WHO),
        ShareHeartbeat(member_epoch=-1, **WHO),
    ],
)
async def test_leave_is_forwarded_until_the_new_coordinator_takes_it(leave):
    broker = FormerCoordinator(NotCoordinatorError("not yet"))

    await broker.service.submit(leave)

    assert broker.calls == [("g", "m", isinstance(leave, ShareHeartbeat))]


@pytest.mark.parametrize(
    ("sent", "coordinator"),
    [
        (
            LeaveGroup(group_id="g", members=[LeavingMember(member_id="", group_instance_id="i")]),
            OTHER,
        ),
        (ConsumerHeartbeat(member_epoch=-2, **WHO), OTHER),
        (ConsumerHeartbeat(member_epoch=1, **WHO), OTHER),
        (ConsumerHeartbeat(member_epoch=-1, **WHO), ME),
    ],
)
async def test_other_requests_and_leaves_without_a_successor_are_rejected(sent, coordinator):
    broker = FormerCoordinator(coordinator=coordinator)

    with pytest.raises(NotCoordinatorError):
        await broker.service.submit(sent)
    assert broker.calls == []
