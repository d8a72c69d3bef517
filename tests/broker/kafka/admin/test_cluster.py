"""Brokers, partitions, features and the quorum are administered as Kafka's tools expect."""

from typing import Any

import pytest

from ottla.common.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)
from ottla.common.wire.messages.alter_replica_log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopic,
)
from ottla.common.wire.messages.create_topics import CreatableReplicaAssignment, CreatableTopic
from ottla.common.wire.messages.describe_log_dirs import (
    DescribableLogDirTopic,
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
)
from ottla.common.wire.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    RequestPartitionData,
    RequestTopicData,
)
from ottla.common.wire.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    UserName,
)
from ottla.common.wire.messages.elect_leaders import (
    ElectLeadersRequest,
    ElectLeadersResponse,
    TopicPartitions,
)
from ottla.common.wire.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    ListPartitionReassignmentsTopics,
)
from ottla.common.wire.messages.unregister_broker import (
    UnregisterBrokerRequest,
    UnregisterBrokerResponse,
)
from ottla.common.wire.messages.update_features import (
    FeatureUpdateKey,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from ottla.controller.requests import Reassign, Reassignment
from ottla.model.administration import HostedPartition, LogDirectory
from ottla.model.errors import StorageError
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.metadata_levels import LATEST_LEVEL
from tests.broker.kafka.admin.server import AdminServer
from tests.cluster.quorum.controller.control_plane import TIMEOUT_MS

UNKNOWN, REPLICA_NOT_AVAILABLE, INVALID_REPLICATION_FACTOR, INVALID_ASSIGNMENT = 3, 9, 38, 39
INVALID_REQUEST, STORAGE_ERROR, LOG_DIR_NOT_FOUND = 42, 56, 57
PREFERRED_NOT_AVAILABLE, NOT_NEEDED, NO_REASSIGNMENT = 80, 84, 85
INVALID_UPDATE_VERSION, NOT_REGISTERED = 95, 102

# --- Log directories ----------------------------------------------------------------


def hosted(
    name: str, partition: int, *, end: int = 10, high_watermark: int = 10
) -> HostedPartition:
    return HostedPartition(
        topic_partition=TopicPartition(name, partition),
        size_bytes=100 + partition,
        segments=1,
        log_start_offset=Offset(0),
        log_end_offset=Offset(end),
        durable_end_offset=Offset(end),
        high_watermark=Offset(high_watermark),
    )


def with_directory(kafka_server: AdminServer, *, error: StorageError | None = None) -> None:
    parts = [hosted("app", 0), hosted("web", 0), hosted("web", 1, end=7)]
    kafka_server.hosted.directories = [
        LogDirectory(
            path="/data", error=error, total_bytes=1_000, usable_bytes=400, partitions=parts
        )
    ]


async def described(
    kafka_server: AdminServer,
    *requested: tuple[str, list[int]],
    every: bool = False,
    version: int = -1,
) -> DescribeLogDirsResponse:
    topics = [DescribableLogDirTopic(topic=name, partitions=parts) for name, parts in requested]
    request = DescribeLogDirsRequest(topics=None if every else topics)
    return await kafka_server.ask(request, DescribeLogDirsResponse, version=version)


async def test_directory_is_described_with_all_partitions(kafka_server: AdminServer) -> None:
    with_directory(kafka_server)

    (result,) = (await described(kafka_server, every=True)).results

    assert (result.error_code, result.log_dir) == (0, "/data")
    assert (result.total_bytes, result.usable_bytes) == (1_000, 400)
    assert [
        (
            topic.name,
            [(p.partition_index, p.partition_size, p.offset_lag) for p in topic.partitions],
        )
        for topic in result.topics
    ] == [("app", [(0, 100, 0)]), ("web", [(0, 100, 0), (1, 101, 3)])]


async def test_only_the_partitions_asked_for_are_described(kafka_server: AdminServer) -> None:
    with_directory(kafka_server)

    (result,) = (await described(kafka_server, ("web", [1, 9]), ("no", [0]), version=1)).results

    assert [(t.name, [p.partition_index for p in t.partitions]) for t in result.topics] == [
        ("web", [1])
    ]


async def test_failed_directory_is_an_error_without_partitions(kafka_server: AdminServer) -> None:
    with_directory(kafka_server, error=StorageError("gone"))

    (result,) = (await described(kafka_server, every=True)).results

    assert (result.error_code, result.topics) == (STORAGE_ERROR, [])


@pytest.mark.parametrize(
    ("path", "topic", "failed", "code"),
    [
        ("/data", "web", False, 0),
        ("/data", "elsewhere", False, REPLICA_NOT_AVAILABLE),
        ("/other", "web", False, LOG_DIR_NOT_FOUND),
        ("/data", "web", True, STORAGE_ERROR),
    ],
)
async def test_replica_can_only_be_where_it_is(
    kafka_server: AdminServer, path: str, topic: str, *, failed: bool, code: int
) -> None:
    with_directory(kafka_server, error=StorageError("gone") if failed else None)
    requested = AlterReplicaLogDir(
        path=path, topics=[AlterReplicaLogDirTopic(name=topic, partitions=[1])]
    )

    response = await kafka_server.ask(
        AlterReplicaLogDirsRequest(dirs=[requested]), AlterReplicaLogDirsResponse
    )

    (result,) = response.results
    assert result.topic_name == topic
    assert [(p.partition_index, p.error_code) for p in result.partitions] == [(1, code)]


# --- Elections ----------------------------------------------------------------------


async def elect(
    kafka_server: AdminServer,
    topics: dict[str, list[int]] | None,
    *,
    kind: int = 0,
    version: int = -1,
) -> dict[tuple[str, int], int]:
    named = None
    if topics is not None:
        named = [TopicPartitions(topic=name, partitions=parts) for name, parts in topics.items()]
    response = await kafka_server.ask(
        ElectLeadersRequest(election_type=kind, topic_partitions=named),
        ElectLeadersResponse,
        version=version,
    )
    return {
        (topic.topic, result.partition_id): result.error_code
        for topic in response.replica_election_results
        for result in topic.partition_result
    }


async def led_by_another(kafka_server: AdminServer) -> TopicPartition:
    """Return a partition whose preferred leader was away, and is back."""
    await kafka_server.create("web")
    preferred = kafka_server.image.topics["web"].partitions[0].replicas[0]
    kafka_server.plane.fence(preferred)
    await kafka_server.plane.start_broker(preferred)
    return TopicPartition("web", 0)


@pytest.mark.parametrize("version", [0, 2])
async def test_partition_that_its_preferred_leader_leads_needs_no_election(
    kafka_server: AdminServer, version: int
) -> None:
    await kafka_server.create("web")

    results = await elect(kafka_server, {"web": [0, 9], "no": [0]}, version=version)

    assert results == {("web", 0): NOT_NEEDED, ("web", 9): UNKNOWN, ("no", 0): UNKNOWN}


async def test_election_without_a_good_preferred_leader_says_so(kafka_server: AdminServer) -> None:
    name, number = await led_by_another(kafka_server)

    # It is back, but not in sync: the partition has no leader that could add it.
    assert await elect(kafka_server, {name: [number]}) == {(name, number): PREFERRED_NOT_AVAILABLE}


async def test_nothing_named_is_nothing_elected_and_null_is_all_that_need_it(
    kafka_server: AdminServer,
) -> None:
    chosen = CreatableReplicaAssignment(partition_index=0, broker_ids=[1, 2])
    wanted = CreatableTopic(
        name="web", num_partitions=-1, replication_factor=-1, assignments=[chosen]
    )
    await kafka_server.create(wanted, "app")
    await move(kafka_server, ("web", 0, [2, 1]))

    assert await elect(kafka_server, {}) == {}
    assert kafka_server.image.topics["web"].partitions[0].leader == 1
    assert await elect(kafka_server, None) == {("web", 0): 0}
    assert kafka_server.image.topics["web"].partitions[0].leader == 2


async def test_unknown_type_of_election_is_refused(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")

    assert await elect(kafka_server, {"web": [0]}, kind=7) == {("web", 0): INVALID_REQUEST}


# --- Reassignments ------------------------------------------------------------------


async def move(
    kafka_server: AdminServer, *moves: tuple[str, int, list[int] | None], **options: Any
) -> dict[tuple[str, int], int]:
    topics = [
        ReassignableTopic(
            name=name, partitions=[ReassignablePartition(partition_index=number, replicas=brokers)]
        )
        for name, number, brokers in moves
    ]
    response = await kafka_server.ask(
        AlterPartitionReassignmentsRequest(topics=topics, **options),
        AlterPartitionReassignmentsResponse,
    )
    assert response.error_code == 0, response.error_message
    return {
        (topic.name, result.partition_index): result.error_code
        for topic in response.responses
        for result in topic.partitions
    }


async def test_partitions_are_moved_each_for_itself(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")

    results = await move(
        kafka_server,
        ("web", 0, [3, 1, 2]),
        ("web", 1, []),
        ("web", 9, [1]),
        ("no", 0, [1]),
    )

    assert results == {
        ("web", 0): 0,
        ("web", 1): INVALID_ASSIGNMENT,
        ("web", 9): UNKNOWN,
        ("no", 0): UNKNOWN,
    }
    assert kafka_server.image.topics["web"].partitions[0].adding_replicas


@pytest.mark.parametrize("brokers", [[1, 1], [1, 9]])
async def test_brokers_that_cannot_be_are_refused(
    kafka_server: AdminServer, brokers: list[int]
) -> None:
    await kafka_server.create("web")

    assert await move(kafka_server, ("web", 0, brokers)) == {("web", 0): INVALID_ASSIGNMENT}


async def test_null_cancels_and_needs_something_to_cancel(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")
    assert await move(kafka_server, ("web", 0, None)) == {("web", 0): NO_REASSIGNMENT}
    before = kafka_server.image.topics["web"].partitions[0].replicas
    await move(kafka_server, ("web", 0, [3, 1, 2]))

    assert await move(kafka_server, ("web", 0, None)) == {("web", 0): 0}
    assert set(kafka_server.image.topics["web"].partitions[0].replicas) == set(before)


async def test_number_of_replicas_can_be_held_fast(kafka_server: AdminServer) -> None:
    await kafka_server.create("web")

    results = await move(kafka_server, ("web", 0, [1, 2, 3]), allow_replication_factor_change=False)

    assert results == {("web", 0): INVALID_REPLICATION_FACTOR}


async def listed(
    kafka_server: AdminServer, topics: dict[str, list[int]] | None
) -> list[tuple[str, int, list[int], list[int]]]:
    requested = None
    if topics is not None:
        requested = [
            ListPartitionReassignmentsTopics(name=name, partition_indexes=parts)
            for name, parts in topics.items()
        ]
    response = await kafka_server.ask(
        ListPartitionReassignmentsRequest(topics=requested), ListPartitionReassignmentsResponse
    )
    return [
        (topic.name, part.partition_index, part.adding_replicas, part.removing_replicas)
        for topic in response.topics
        for part in topic.partitions
    ]


@pytest.mark.parametrize("requested", [None, {"web": [0, 1, 7], "no": [0]}])
async def test_moves_under_way_are_listed(
    kafka_server: AdminServer, requested: dict[str, list[int]] | None
) -> None:
    await kafka_server.create("web", "app")
    before = kafka_server.image.topics["web"].partitions[0].replicas
    (other,) = {1, 2, 3} - set(before)
    target = (BrokerId(other), before[0])
    partition = TopicPartition("web", 0)
    request = Reassign(partitions=(Reassignment(topic_partition=partition, replicas=target),))
    await kafka_server.plane.driver.submit(request, timeout_ms=TIMEOUT_MS)

    assert await listed(kafka_server, requested) == [("web", 0, [other], [before[1]])]
    assert await listed(kafka_server, {"web": [1]}) == []


# --- The quorum, features, brokers --------------------------------------------------


async def quorum(kafka_server: AdminServer, topic: str, *partitions: int) -> DescribeQuorumResponse:
    parts = [RequestPartitionData(partition_index=partition) for partition in partitions]
    request = DescribeQuorumRequest(topics=[RequestTopicData(topic_name=topic, partitions=parts)])
    return await kafka_server.ask(request, DescribeQuorumResponse)


async def test_quorum_is_described_as_the_partition_that_kafka_has(
    kafka_server: AdminServer,
) -> None:
    response = await quorum(kafka_server, "__cluster_metadata", 0)

    (described,) = response.topics[0].partitions
    assert (described.error_code, described.leader_id, described.leader_epoch) == (0, 1, 7)
    assert described.high_watermark == 42
    voters = [(v.replica_id, v.log_end_offset) for v in described.current_voters]
    assert voters == [(1, 42), (2, 40)]
    assert [(each.replica_id, each.log_end_offset) for each in described.observers] == [(3, 42)]


@pytest.mark.parametrize(("topic", "partition"), [("web", 0), ("__cluster_metadata", 1)])
async def test_other_partitions_have_no_quorum(
    kafka_server: AdminServer, topic: str, partition: int
) -> None:
    (described,) = (await quorum(kafka_server, topic, partition)).topics[0].partitions

    assert described.error_code == UNKNOWN


async def test_quorum_is_described_once_in_an_answer(kafka_server: AdminServer) -> None:
    response = await quorum(kafka_server, "__cluster_metadata", 0, 0)

    assert (response.error_code, response.topics) == (INVALID_REQUEST, [])


LATEST = ("metadata.version", LATEST_LEVEL)


async def update(
    kafka_server: AdminServer, *levels: tuple[str, int], version: int, validate_only: bool = False
) -> UpdateFeaturesResponse:
    updates = [
        FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=1)
        for name, level in levels
    ]
    request = UpdateFeaturesRequest(feature_updates=updates, validate_only=validate_only)
    return await kafka_server.ask(request, UpdateFeaturesResponse, version=version)


@pytest.mark.parametrize("validate_only", [True, False])
async def test_latest_level_of_a_feature_is_accepted(kafka_server, validate_only):
    response = await update(kafka_server, LATEST, version=2, validate_only=validate_only)

    assert response.error_code == 0


@pytest.mark.parametrize(
    "wanted",
    [
        ("metadata.version", 99),
        ("metadata.version", -1),
        ("transaction.version", 3),
        ("group.version", 0),
    ],
)
async def test_level_that_there_is_not_is_refused_and_nothing_is_set(
    kafka_server: AdminServer, wanted: tuple[str, int]
) -> None:
    new = await update(kafka_server, LATEST, wanted, version=2)
    old = await update(kafka_server, LATEST, wanted, version=1)

    assert (new.error_code, new.results) == (INVALID_UPDATE_VERSION, [])
    assert wanted[0] in (new.error_message or "")
    assert old.error_code == INVALID_UPDATE_VERSION
    assert [(r.feature, r.error_code) for r in old.results] == [
        (wanted[0], INVALID_UPDATE_VERSION) if name == wanted[0] else (name, INVALID_UPDATE_VERSION)
        for name in ("metadata.version", wanted[0])
    ]
    assert kafka_server.plane.machine.state.feature_levels == dict([LATEST])


@pytest.mark.parametrize("feature", [("group.version", 1), ("share.version", 2)])
async def test_newer_groups_and_dead_letters_need_no_upgrade(kafka_server, feature) -> None:
    assert (await update(kafka_server, feature, version=2)).error_code == 0


async def test_no_user_has_scram_credentials(kafka_server: AdminServer) -> None:
    everybody = await kafka_server.ask(
        DescribeUserScramCredentialsRequest(users=None), DescribeUserScramCredentialsResponse
    )
    one = await kafka_server.ask(
        DescribeUserScramCredentialsRequest(users=[UserName(name="ann")]),
        DescribeUserScramCredentialsResponse,
    )

    assert (everybody.error_code, everybody.results) == (0, [])
    assert [(result.user, result.error_code) for result in one.results] == [("ann", 91)]


@pytest.mark.parametrize(("broker", "code"), [(9, NOT_REGISTERED), (2, INVALID_REQUEST), (3, 0)])
async def test_broker_that_is_gone_is_unregistered(
    kafka_server: AdminServer, broker: int, code: int
) -> None:
    kafka_server.plane.fence(3)
    kafka_server.plane.publish()

    response = await kafka_server.ask(
        UnregisterBrokerRequest(broker_id=broker), UnregisterBrokerResponse
    )

    assert response.error_code == code
    assert (BrokerId(3) in kafka_server.image.brokers) == (code != 0)
