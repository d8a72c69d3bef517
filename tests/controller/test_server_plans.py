"""The controller records one plan at a time, and keeps the servers that it has removed out."""

import pytest

from ottla.controller.recent_responses import RecentResponses
from ottla.controller.requests import RecordServerPlan, UnregisterBroker
from ottla.controller.snapshot import decode_snapshot, encode_snapshot, exported_snapshot
from ottla.controller.state import MetadataState
from ottla.model.errors import InvalidRequestError, PolicyViolationError
from ottla.model.image import ClusterImage
from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.model.server_plan import ServerPlan
from tests.controller.metadata import Metadata

EMPTY = MetadataState(image=ClusterImage(cluster_id=""))


def record(metadata, revision, *, replaces=0, removed=(), name="a.example"):
    plan = ServerPlan(revision=revision, installed_on=name, removed_servers=removed)
    metadata.submit(RecordServerPlan(plan=plan, replaces_revision=replaces))


@pytest.fixture
def metadata():
    metadata = Metadata(brokers=1)
    metadata.register(300)
    return metadata


@pytest.mark.parametrize("broker_id", [300, 301, 399])
def test_no_broker_of_a_removed_server_registers_again(metadata, broker_id):
    record(metadata, 10, removed=(3,))
    metadata.submit(UnregisterBroker(broker_id=300))

    with pytest.raises(PolicyViolationError, match=r"server c\.example was removed from the"):
        metadata.register(broker_id, incarnation=2, host="c.example")


def test_removed_server_restarts_until_it_is_unregistered(metadata):
    record(metadata, 10, removed=(3,))

    assert metadata.register(300, incarnation=2)


def test_broker_that_was_removed_by_hand_registers_again(metadata):
    record(metadata, 10, removed=(2, 4))
    metadata.submit(UnregisterBroker(broker_id=300))

    assert metadata.register(300, incarnation=2)


def test_later_plan_cannot_take_a_removal_back(metadata):
    record(metadata, 10, removed=(3,))
    record(metadata, 11, replaces=10, removed=(2,))

    assert metadata.machine.image.server_plan.removed_servers == (2, 3)


def test_only_one_of_two_concurrent_plans_is_recorded(metadata):
    record(metadata, 10)
    record(metadata, 11, replaces=10)

    with pytest.raises(PolicyViolationError, match="has the plan of revision 11, not 10"):
        record(metadata, 12, replaces=10)


def test_repeated_request_changes_nothing(metadata):
    record(metadata, 10)
    record(metadata, 10, name="b.example")

    assert metadata.machine.image.server_plan.installed_on == "a.example"


@pytest.mark.parametrize(
    "wrong", [{"revision": 0}, {"name": ""}, {"name": "a" * 254}, {"removed": (0,)}]
)
def test_invalid_plan_is_rejected(metadata, wrong):
    with pytest.raises(InvalidRequestError, match="the plan is not valid"):
        record(metadata, **({"revision": 10} | wrong))


def test_snapshot_keeps_the_plan(metadata):
    record(metadata, 10, removed=(3,))

    snapshot = encode_snapshot(metadata.machine.state, RecentResponses())

    restored = decode_snapshot(snapshot, empty=EMPTY).state.image
    assert restored.server_plan == metadata.machine.image.server_plan is not None


def test_backup_command_gets_a_snapshot_without_the_plan(metadata):
    record(metadata, 10, removed=(3,))

    snapshot = exported_snapshot(metadata.machine.state, LATEST_LEVEL)

    assert decode_snapshot(snapshot, empty=EMPTY).state.image.server_plan is None
