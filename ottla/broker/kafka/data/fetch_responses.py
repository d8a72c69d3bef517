"""The results of the fetch service, translated to the messages of a ``Fetch`` response."""

from typing import Final
from uuid import UUID

from msgspec import Struct, field

from ottla.broker.kafka.data.current_leaders import CODES, CurrentLeaders
from ottla.broker.kafka.data.fetch_partitions import (
    FOLLOWERS_FROM,
    Named,
    TopicKey,
    Translation,
    name_of,
)
from ottla.broker.kafka.data.fetch_sessions import NO_SESSION
from ottla.broker.kafka.handling import RequestContext
from ottla.cluster.api.request_errors import unknown_topic_id
from ottla.cluster.api.services import (
    FetchFailed,
    PartitionFetched,
)
from ottla.common.wire.messages.fetch import (
    AbortedTransaction,
    EpochEndOffset,
    FetchableTopicResponse,
    FetchResponse,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
)
from ottla.model.errors import (
    NotLeaderOrFollowerError,
    OffsetNotAvailableError,
    OttlaError,
    StorageError,
)
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage

_LEADERS_FROM: Final = 16
_STORAGE_ERROR_FROM: Final = 6
_UNKNOWN: Final = -1

type Results = list[PartitionFetched | FetchFailed]
type _Entries = dict[TopicKey, list[PartitionData]]


class Failures(Struct):
    """The failed partitions of one response, which names their current leaders (KIP-951)."""

    leaders: CurrentLeaders
    context: RequestContext
    named: set[BrokerId] = field(default_factory=set)

    def entry(self, result: FetchFailed) -> PartitionData:
        """Return the entry of a failed partition."""
        version = self.context.api_version
        entry = failed_entry(result.topic_partition.partition, result.error, version)
        is_moved = version >= _LEADERS_FROM and entry.error_code in CODES
        if is_moved and (leader := self.leaders.of(result.topic_partition)) is not None:
            self.named.add(leader.broker_id)
            entry.current_leader = LeaderIdAndEpoch(
                leader_id=leader.broker_id, leader_epoch=leader.epoch
            )
        return entry

    def endpoints(self) -> list[NodeEndpoint]:
        """Return the addresses of the leaders that the entries name."""
        if not self.named:
            return []
        found = self.leaders.endpoints(sorted(self.named), self.context.connection)
        return [
            NodeEndpoint(node_id=broker_id, host=address.host, port=address.port, rack=rack)
            for broker_id, address, rack in found
        ]


def without_deleted(results: Results, translation: Translation, image: ClusterImage) -> Results:
    """Replace the results of topics that were deleted during the fetch by errors."""
    errors = {
        name: unknown_topic_id(key)
        for name, key in translation.keys.items()
        if name_of(key, image) is None
    }
    return [
        FetchFailed(each.topic_partition, error)
        if (error := errors.get(each.topic_partition.topic))
        else each
        for each in results
    ]


def response_of(
    session_id: int, results: Results, translation: Translation, failures: Failures
) -> FetchResponse:
    """Return a response with the results, and with errors for the unknown topics."""
    read_committed = translation.options.read_committed
    by_name: dict[str, list[PartitionData]] = {}
    for result in results:
        if isinstance(result, FetchFailed):
            entry = failures.entry(result)
        else:
            entry = fetched_entry(result, read_committed=read_committed)
        if (name := result.topic_partition.topic) in by_name:
            by_name[name].append(entry)
        else:
            by_name[name] = [entry]
    entries = {translation.keys[name]: partitions for name, partitions in by_name.items()}
    if translation.unknown:
        for key, numbers in translation.unknown.items():
            error, version = unknown_topic_id(key), failures.context.api_version
            entries[key] = [failed_entry(number, error, version) for number in numbers]
        entries = {key: entries[key] for key in translation.names if key in entries}
    response = _response(session_id, entries)
    response.node_endpoints = failures.endpoints()
    return response


def fetched_entry(result: PartitionFetched, *, read_committed: bool) -> PartitionData:
    """Return the entry of a partition that was read."""
    entry = PartitionData(
        partition_index=result.topic_partition.partition,
        high_watermark=result.high_watermark,
        last_stable_offset=result.last_stable_offset,
        log_start_offset=result.log_start_offset,
        # Null unless the reader wants only committed records.
        aborted_transactions=[] if read_committed else None,
        records=result.records,
    )
    if result.aborted:
        entry.aborted_transactions = [
            AbortedTransaction(producer_id=each.producer_id, first_offset=each.first_offset)
            for each in result.aborted
        ]
    if result.diverging is not None:
        entry.diverging_epoch = EpochEndOffset(
            epoch=result.diverging.epoch, end_offset=result.diverging.end_offset
        )
    if result.preferred_read_replica is not None:
        entry.preferred_read_replica = result.preferred_read_replica
    return entry


def _response(session_id: int, entries: _Entries) -> FetchResponse:
    return FetchResponse(
        session_id=session_id,
        responses=[
            FetchableTopicResponse(topic_id=key, partitions=partitions)
            if isinstance(key, UUID)
            else FetchableTopicResponse(topic=key, partitions=partitions)
            for key, partitions in entries.items()
        ],
    )


def rejected(named: Named, error: OttlaError, version: int) -> FetchResponse:
    """Return a response with the same error for all partitions."""
    failed: dict[TopicKey, dict[int, PartitionData]] = {}
    for key, partitions in named:
        for each in partitions:
            failed.setdefault(key, {})[each.partition] = failed_entry(
                each.partition, error, version
            )
    return _response(NO_SESSION, {key: list(each.values()) for key, each in failed.items()})


def failed_entry(number: int, error: OttlaError, version: int) -> PartitionData:
    """Return the entry of a partition with an error."""
    return PartitionData(
        partition_index=number,
        error_code=_code(error, version),
        high_watermark=_UNKNOWN,
        records=b"",
    )


def _code(error: OttlaError, version: int) -> int:
    """Return the error's code, or the closest one that the request's version supports."""
    if isinstance(error, StorageError) and version < _STORAGE_ERROR_FROM:
        return NotLeaderOrFollowerError.code
    if isinstance(error, OffsetNotAvailableError) and version < FOLLOWERS_FROM:
        return NotLeaderOrFollowerError.code
    return error.code
