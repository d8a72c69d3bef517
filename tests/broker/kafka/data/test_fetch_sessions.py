"""A fetch session remembers what its reader requested, and returns what is new."""

import weakref
from collections.abc import Mapping

import pytest

from ottla.broker.kafka.data.fetch_partitions import ReadOptions, Translation
from ottla.broker.kafka.data.fetch_sessions import (
    FETCH_SESSION_EVICTED_AFTER_MS,
    TOPIC_WEIGHT,
    FetchSessions,
    SessionRequest,
)
from ottla.cluster.api.services import FetchFailed, PartitionFetched
from ottla.common.wire.messages.fetch import FetchPartition
from ottla.model.errors import (
    FetchSessionIdNotFoundError,
    FetchSessionTopicIdError,
    InvalidFetchSessionEpochError,
    NotLeaderOrFollowerError,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.storage.log.leader_epochs import EpochEnd
from tests.broker.kafka.data.server import DataServer
from tests.support.batches import batch

A, B, C = TopicPartition("web", 0), TopicPartition("web", 1), TopicPartition("logs", 0)
SESSION_NOT_FOUND, INVALID_EPOCH, TOPIC_ID_ERROR = 70, 71, 106
NEVER_USED_SINCE_MS = FETCH_SESSION_EVICTED_AFTER_MS + 1


def requested(*keys: TopicPartition, offset: int = 0) -> dict[TopicPartition, FetchPartition]:
    return {key: FetchPartition(partition=key[1], fetch_offset=offset) for key in keys}


def answer(**fields) -> PartitionFetched:
    return replace(PartitionFetched(B, 5, b"", 5, 5, 5, 0), **fields)


FAILED = FetchFailed(B, NotLeaderOrFollowerError("moved"))


class Broker:
    """Sessions, and a reader that says only what it has to."""

    def __init__(self, *, sessions_max: int = 10, weight_max: int = 100) -> None:
        self.now_ms = 0
        self._ids = iter(range(1, 1_000))
        self.sessions = FetchSessions(
            new_id=lambda: next(self._ids),
            sessions_max=sessions_max,
            weight_max=weight_max,
        )

    def fetch(
        self,
        session_id: int = 0,
        epoch: int = 0,
        partitions: Mapping[TopicPartition, FetchPartition] | None = None,
        *,
        answers: Mapping[TopicPartition, PartitionFetched | FetchFailed] | None = None,
        forgotten: tuple[TopicPartition, ...] = (),
        principal: str = "User:a",
        by_topic_id: bool = False,
    ) -> tuple[int, list[TopicPartition]]:
        """Fetch, and return the session's id and the partitions that had changed."""
        partitions = requested(A, B) if partitions is None else partitions
        session = self.sessions.begin(
            SessionRequest(
                session_id=session_id,
                epoch=epoch,
                principal=principal,
                by_topic_id=by_topic_id,
                partitions=[(key.topic, [each]) for key, each in partitions.items()],
                forgotten=[(topic, [number]) for topic, number in forgotten],
            ),
            self.now_ms,
        )
        if session is None:
            return 0, list(partitions)
        self.offsets = {
            TopicPartition(topic, each.partition): each.fetch_offset
            for topic, named in session.partitions
            for each in named
        }
        results = [(answers or {}).get(key) or answer(topic_partition=key) for key in self.offsets]
        changes = session.changes(results, {topic: topic for topic in session.topics})
        session_id = self.sessions.finish(session, self.now_ms)
        self.sessions.release(session)
        return session_id, [each.topic_partition for each in changes]


@pytest.fixture
def broker() -> Broker:
    return Broker()


# --- Ends -------------------------------------------------------------------------------------


def test_a_reader_that_wants_no_session_gets_none(broker: Broker) -> None:
    assert broker.fetch(0, -1) == (0, [A, B])
    assert len(broker.sessions) == 0


def test_the_first_fetch_of_a_session_gets_everything(broker: Broker) -> None:
    assert broker.fetch(0, 0) == (1, [A, B])
    assert broker.sessions.weight == TOPIC_WEIGHT + 2


def test_a_full_fetch_that_names_a_session_ends_it(broker: Broker) -> None:
    session_id, _ = broker.fetch()

    another, _ = broker.fetch(session_id, 0)

    assert another != session_id
    assert len(broker.sessions) == 1


def test_the_last_epoch_ends_a_session(broker: Broker) -> None:
    session_id, _ = broker.fetch()

    assert broker.fetch(session_id, -1) == (0, [A, B])
    assert (len(broker.sessions), broker.sessions.weight) == (0, 0)


def test_a_session_with_nothing_in_it_ends(broker: Broker) -> None:
    session_id, _ = broker.fetch()

    assert broker.fetch(session_id, 1, {}, forgotten=(A, B)) == (0, [])
    assert len(broker.sessions) == 0


def test_a_fetch_of_nothing_begins_no_session(broker: Broker) -> None:
    assert broker.fetch(0, 0, {}) == (0, [])


def test_epochs_go_on_at_one_after_the_largest(broker: Broker) -> None:
    session_id, _ = broker.fetch()
    session = broker.sessions._sessions[session_id]
    session.epoch = 2**31 - 1

    broker.fetch(session_id, 2**31 - 1, {})

    assert broker.fetch(session_id, 1, {})[0] == session_id


# --- Errors -----------------------------------------------------------------------------------


def test_unknown_session_is_not_found(broker: Broker) -> None:
    with pytest.raises(FetchSessionIdNotFoundError):
        broker.fetch(17, 1, {})


def test_another_principal_cannot_use_or_end_a_session(broker: Broker) -> None:
    session_id, _ = broker.fetch()

    with pytest.raises(FetchSessionIdNotFoundError):
        broker.fetch(session_id, 1, {}, principal="User:b")
    broker.fetch(session_id, -1, principal="User:b")
    assert broker.fetch(session_id, 1, {})[0] == session_id


@pytest.mark.parametrize("epoch", [2, 3])
def test_a_session_goes_on_at_the_next_epoch_only(broker: Broker, epoch: int) -> None:
    session_id, _ = broker.fetch()

    with pytest.raises(InvalidFetchSessionEpochError):
        broker.fetch(session_id, epoch, {})


def test_an_epoch_is_used_once(broker: Broker) -> None:
    session_id, _ = broker.fetch()
    broker.fetch(session_id, 1, {})

    with pytest.raises(InvalidFetchSessionEpochError):
        broker.fetch(session_id, 1, {})


def test_a_session_of_names_is_none_of_ids(broker: Broker) -> None:
    session_id, _ = broker.fetch()

    with pytest.raises(FetchSessionTopicIdError):
        broker.fetch(session_id, 1, {}, by_topic_id=True)


# --- Changes----------------------------------------------------------------------------------


def test_what_is_as_it_was_is_not_reported_again(broker: Broker) -> None:
    session_id, _ = broker.fetch()

    assert broker.fetch(session_id, 1, {}) == (session_id, [])


@pytest.mark.parametrize(
    "changed",
    [
        answer(high_watermark=6),
        answer(records=b"batch"),
        FAILED,
        answer(preferred_read_replica=2),
        answer(diverging=EpochEnd(1, 3)),
        answer(log_start_offset=2),
    ],
    ids=["high watermark", "records", "error", "replica", "epoch", "log start"],
)
def test_what_changed_is_reported(broker: Broker, changed) -> None:
    session_id, _ = broker.fetch()

    assert broker.fetch(session_id, 1, {}, answers={B: changed}) == (session_id, [B])


def test_what_comes_after_an_error_is_reported(broker: Broker) -> None:
    session_id, _ = broker.fetch()
    broker.fetch(session_id, 1, {}, answers={B: FAILED})

    assert broker.fetch(session_id, 2, {}) == (session_id, [B])


def test_a_reader_moves_on_in_the_partitions_that_it_names(broker: Broker) -> None:
    session_id, _ = broker.fetch()

    broker.fetch(session_id, 1, requested(B, offset=5))

    assert broker.offsets == {A: 0, B: 5}


def test_partitions_come_and_go(broker: Broker) -> None:
    session_id, _ = broker.fetch()

    assert broker.fetch(session_id, 1, requested(C), forgotten=(A,)) == (session_id, [C])
    assert list(broker.offsets) == [B, C]
    assert broker.sessions.weight == 2 * TOPIC_WEIGHT + 2


# --- Bounds -----------------------------------------------------------------------------------


def test_the_longest_unused_session_gives_way() -> None:
    broker = Broker(sessions_max=2)
    first, _ = broker.fetch()
    second, _ = broker.fetch()
    broker.now_ms = NEVER_USED_SINCE_MS
    broker.fetch(first, 1, {})

    third, _ = broker.fetch()

    assert third != 0
    assert broker.fetch(first, 2, {})[0] == first
    with pytest.raises(FetchSessionIdNotFoundError):
        broker.fetch(second, 1, {})


def test_session_that_was_used_just_now_stays_however_old_it_is() -> None:
    broker = Broker(sessions_max=1)
    first, _ = broker.fetch()
    broker.now_ms = NEVER_USED_SINCE_MS
    broker.fetch(first, 1, {})

    assert broker.fetch()[0] == 0
    assert broker.fetch(first, 2, {})[0] == first


def test_sessions_in_use_stay_and_the_newcomer_does_without() -> None:
    broker = Broker(sessions_max=1)
    first, _ = broker.fetch()

    assert broker.fetch() == (0, [A, B])
    assert broker.fetch(first, 1, {})[0] == first


def test_sessions_are_bounded_by_their_partitions_too() -> None:
    broker = Broker(weight_max=TOPIC_WEIGHT + 3)
    broker.fetch()

    assert broker.fetch()[0] == 0


def test_a_session_that_grows_beyond_the_limit_ends() -> None:
    broker = Broker(weight_max=TOPIC_WEIGHT + 2)
    session_id, _ = broker.fetch()

    with pytest.raises(FetchSessionIdNotFoundError):
        broker.fetch(session_id, 1, requested(C))
    assert (len(broker.sessions), broker.sessions.weight) == (0, 0)


@pytest.mark.parametrize("name", ["x" * 250, "no spaces", ""])
def test_consumer_with_an_invalid_topic_name_is_served_without_a_session(broker, name) -> None:
    invalid = TopicPartition(name, 0)

    assert broker.fetch(0, 0, requested(A, invalid)) == (0, [A, invalid])


def test_session_ends_when_an_invalid_topic_name_is_added(broker) -> None:
    session_id, _ = broker.fetch()

    with pytest.raises(FetchSessionIdNotFoundError):
        broker.fetch(session_id, 1, requested(TopicPartition("x" * 250, 0)))
    assert (len(broker.sessions), broker.sessions.weight) == (0, 0)


def test_long_principal_counts_towards_the_weight_of_a_session(broker) -> None:
    assert broker.fetch(principal="User:" + "x" * 30_000)[0] == 0


# --- Through the handler ------------------------------------------------------------------------


async def test_an_incremental_fetch_has_what_was_written_since(
    kafka_server: DataServer,
) -> None:
    both = [
        ("web", FetchPartition(partition=number, partition_max_bytes=1_000)) for number in (0, 1)
    ]
    first = await kafka_server.fetch(*both, session_epoch=0)
    await kafka_server.produced(batch(b"new"), index=1)

    second = await kafka_server.fetch(session_id=first.session_id, session_epoch=1)

    assert len(first.responses[0].partitions) == 2
    assert second.session_id == first.session_id
    assert [
        answer.partition_index for topic in second.responses for answer in topic.partitions
    ] == [1]


@pytest.mark.parametrize(
    ("session_id", "epoch", "version", "code"),
    [
        (99, 1, 18, SESSION_NOT_FOUND),
        (101, 5, 18, INVALID_EPOCH),
        (101, 1, 12, TOPIC_ID_ERROR),
    ],
)
async def test_errors_of_sessions_concern_the_whole_request(
    kafka_server: DataServer, session_id: int, epoch: int, version: int, code: int
) -> None:
    begun = await kafka_server.fetch(("web", FetchPartition(partition=0)), session_epoch=0)
    assert begun.session_id == 101

    response = await kafka_server.fetch(session_id=session_id, session_epoch=epoch, version=version)

    assert (response.error_code, response.responses) == (code, [])


async def test_a_topic_that_goes_is_an_error_in_its_session(kafka_server: DataServer) -> None:
    begun = await kafka_server.fetch(("web", FetchPartition(partition=0)), session_epoch=0)
    await kafka_server.world.delete_topic("web")

    response = await kafka_server.fetch(
        session_id=begun.session_id, session_epoch=1, max_wait_ms=60_000
    )

    assert response.responses[0].partitions[0].error_code == 100


async def test_a_forgotten_partition_is_read_no_more(kafka_server: DataServer) -> None:
    begun = await kafka_server.fetch(
        ("web", FetchPartition(partition=0, partition_max_bytes=1_000)),
        ("web", FetchPartition(partition=1, partition_max_bytes=1_000)),
        session_epoch=0,
    )
    await kafka_server.produced(index=0)

    response = await kafka_server.fetch(
        session_id=begun.session_id, session_epoch=1, forgotten=[("web", 0)]
    )

    assert response.responses == []


@pytest.mark.parametrize("version", [12, 13], ids=["by name", "by id"])
async def test_topic_that_a_session_has_forgotten_can_be_added_again(kafka_server, version):
    await kafka_server.world.create_topic("logs")
    await kafka_server.produced(name="logs")
    web, logs = ((name, FetchPartition(partition_max_bytes=1_000)) for name in ("web", "logs"))
    session_id = (await kafka_server.fetch(web, logs, session_epoch=0, version=version)).session_id
    session = {"session_id": session_id, "version": version}

    without = await kafka_server.fetch(forgotten=[("logs", 0)], session_epoch=1, **session)
    again = await kafka_server.fetch(logs, session_epoch=2, **session)

    assert (without.error_code, without.responses) == (0, [])
    assert [bool(part.records) for each in again.responses for part in each.partitions] == [True]


def test_idle_session_keeps_no_old_image():
    image = ClusterImage(cluster_id="one", voter_ids=frozenset({0}))
    old = weakref.ref(image.voter_ids)
    options = ReadOptions(read_committed=False, from_follower=False, rack="")
    translation = Translation(options, image)

    del image

    assert (old(), translation.add([("web", [FetchPartition()])])[0].topic_partition) == (None, A)
