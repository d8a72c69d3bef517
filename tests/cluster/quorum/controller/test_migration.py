"""An older cluster is migrated only if no older broker runs; otherwise the new broker exits."""

import asyncio

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.driver import ControllerDriver
from ottla.cluster.quorum.controller.migration import MIGRATION_WAIT_MS, check_upgrade, may_migrate
from ottla.cluster.quorum.raft.handshake import Hello
from ottla.controller.raft.consensus import Role, RoleChanged
from ottla.model.errors import UnsupportedVersionError
from ottla.model.metadata_levels import FIRST_LEVEL, LATEST_LEVEL, LEVEL_MIN
from ottla.model.replacing import replace
from tests.cluster.quorum.controller.control_plane import Quorum
from tests.cluster.world import ManualClock, until
from tests.controller.metadata import CLUSTER_ID, Metadata
from tests.support.outcomes import error_of

OLD, NEW = 0, LATEST_LEVEL
CONTROLLER, EPOCH = 1, 1


def old_cluster():
    """Broker 1 is the controller, and 2 and 3 are the others."""
    metadata = Metadata(of_first_version=True)
    for broker in (1, 2, 3):
        metadata.register(broker, level=FIRST_LEVEL)
    return metadata


def greetings(levels, *, offset=0):
    ids = {"directory_id": bytes(16), "incarnation_id": bytes(16), "cluster_id": CLUSTER_ID}
    return {
        peer: Hello(
            node_id=peer,
            peer_id=None,
            voters=frozenset({1, 2, 3}),
            metadata_offset=offset,
            metadata_level=level,
            **ids,
        )
        for peer, level in levels.items()
    }


@pytest.mark.parametrize(
    ("levels", "waited_ms", "is_allowed"),
    [
        pytest.param({2: NEW, 3: NEW}, 0, True, id="all are upgraded"),
        pytest.param({2: NEW}, MIGRATION_WAIT_MS - 1, False, id="one may still call"),
        pytest.param({2: NEW}, MIGRATION_WAIT_MS, True, id="one is down"),
        pytest.param({2: NEW, 3: OLD}, MIGRATION_WAIT_MS, False, id="one is old"),
        pytest.param({2: NEW, 3: NEW, 4: OLD}, 0, False, id="an unregistered one is old"),
    ],
)
def test_controller_migrates_when_no_older_broker_runs(levels, waited_ms, is_allowed):
    image = old_cluster().machine.image

    assert may_migrate(image, greetings(levels), waited_ms=waited_ms) == is_allowed


def check(broker_id, levels, *, term=EPOCH, ahead=0, **changes):
    image = replace(old_cluster().machine.image, **changes)
    role = RoleChanged(Role.LEADER if broker_id == CONTROLLER else Role.FOLLOWER, term, CONTROLLER)
    known = greetings(levels, offset=image.metadata_offset + ahead)
    check_upgrade(image, known, broker_id=broker_id, role=role)


def test_controller_exits_beside_an_older_broker_and_names_both_ways():
    ways = r"level 1.* 3 \(0\.1\.0\)\..*run Ottla 0\.8\.0 .*finish-upgrade.*stop all brokers"

    with pytest.raises(UnsupportedVersionError, match=ways):
        check(CONTROLLER, {2: NEW, 3: OLD})


def test_broker_exits_under_an_older_controller():
    with pytest.raises(UnsupportedVersionError):
        check(2, {CONTROLLER: OLD, 3: NEW})


def test_broker_leaves_the_decision_to_a_new_controller():
    assert error_of(check, 2, {CONTROLLER: NEW, 3: OLD}) is None


@pytest.mark.parametrize(
    "state",
    [
        pytest.param({"metadata_level": LEVEL_MIN}, id="the previous upgrade is finished"),
        pytest.param({"ahead": 1}, id="it lacks entries that the controller had"),
        pytest.param({"term": EPOCH + 1}, id="it has not applied the election"),
        pytest.param({"cluster_id": ""}, id="the cluster is being created"),
    ],
)
def test_broker_stays_beside_the_previous_release(state):
    assert error_of(check, 2, {CONTROLLER: OLD, 3: OLD}, **state) is None


async def test_new_controller_migrates_once_the_last_broker_has_greeted_it():
    metadata, known = old_cluster(), greetings({2: NEW})
    applied = MetadataCache(metadata.machine.image)
    quorum = Quorum(metadata.machine, lambda: applied.publish(metadata.machine.image))
    quorum._entries = len(metadata.log)
    driver = ControllerDriver(
        broker_id=CONTROLLER,
        quorum=quorum,
        metadata=applied,
        controller=metadata.controller,
        clock=ManualClock(),
        client_id=7,
        new_cluster_id=str,
        greetings=lambda: known,
    )
    told = []
    driver.subscribe(lambda _: told.append(applied.image.metadata_level))
    running = asyncio.create_task(driver.run())
    driver.role_changed(RoleChanged(Role.LEADER, EPOCH + 1, CONTROLLER))
    await until(lambda: applied.image.controller_epoch == EPOCH + 1)
    for _ in range(20):
        await asyncio.sleep(0)
    assert quorum.proposals == 1

    known |= greetings({3: NEW})
    await until(lambda: told)
    running.cancel()

    assert (told, quorum.proposals, applied.image.cluster_id) == ([LEVEL_MIN], 2, CLUSTER_ID)
