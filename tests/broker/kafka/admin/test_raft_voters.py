"""Kafka's requests change the voters, and get Kafka's errors."""

from uuid import UUID

import pytest

from ottla.cluster.quorum.raft.driver import Proposed
from ottla.common.wire.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from ottla.common.wire.messages.remove_raft_voter import (
    RemoveRaftVoterRequest,
    RemoveRaftVoterResponse,
)
from ottla.controller.raft.consensus import Outcome
from ottla.controller.requests import SetFeatureLevel
from ottla.model.metadata_levels import LATEST_LEVEL, METADATA_FEATURE

INVALID_REQUEST, NOT_REGISTERED, OTHER_CLUSTER, DUPLICATE, NOT_FOUND = 42, 102, 104, 126, 127
OTHER_DIRECTORY = {"voter_directory_id": UUID(int=9)}


@pytest.fixture
async def server(kafka_server):
    """Brokers 1 and 2 are the voters, and 3 is an observer."""
    raised = SetFeatureLevel(name=METADATA_FEATURE, level=LATEST_LEVEL)
    await kafka_server.plane.driver.submit(raised, timeout_ms=10_000)
    return kafka_server


async def add(server, voter_id, version=1, **fields):
    request = AddRaftVoterRequest(voter_id=voter_id, **{"cluster_id": None, **fields})
    return await server.ask(request, AddRaftVoterResponse, version=version)


async def remove(server, voter_id, **fields):
    request = RemoveRaftVoterRequest(voter_id=voter_id, **{"cluster_id": None, **fields})
    return await server.ask(request, RemoveRaftVoterResponse)


@pytest.mark.parametrize("version", [0, 1])
async def test_observer_is_added(server, version):
    response = await add(server, 3, version, cluster_id=server.image.cluster_id)

    assert (response.error_code, server.image.voter_ids) == (0, {1, 2, 3})


async def test_voter_is_removed(server):
    assert ((await remove(server, 2)).error_code, server.image.voter_ids) == (0, {1})


@pytest.mark.parametrize(
    ("call", "voter_id", "fields", "code"),
    [
        (add, 2, {}, DUPLICATE),
        (add, 9, {}, NOT_REGISTERED),
        (add, 3, OTHER_DIRECTORY, INVALID_REQUEST),
        (add, 3, {"cluster_id": "other"}, OTHER_CLUSTER),
        (remove, 3, {}, NOT_FOUND),
        (remove, 2, OTHER_DIRECTORY, NOT_FOUND),
        (remove, 2, {"cluster_id": "other"}, OTHER_CLUSTER),
    ],
)
async def test_wrong_request_changes_nothing(server, call, voter_id, fields, code):
    response = await call(server, voter_id, **fields)

    assert (response.error_code, server.image.voter_ids) == (code, set())


async def test_rejection_by_the_quorum_keeps_its_reason(server):
    server.plane.quorum.failures.append(Proposed(Outcome.REFUSED, b"INVALID_REQUEST: no majority"))

    response = await remove(server, 2)

    assert (response.error_code, response.error_message) == (INVALID_REQUEST, "no majority")


async def test_change_is_retried_until_the_new_voter_has_caught_up(server):
    lagging = Proposed(Outcome.REFUSED, b"THROTTLING_QUOTA_EXCEEDED: not caught up")
    server.plane.quorum.failures.append(lagging)

    assert ((await add(server, 3)).error_code, server.image.voter_ids) == (0, {1, 2, 3})
