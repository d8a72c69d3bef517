from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class FollowRequest(_message.Message):
    __slots__ = ("identity", "begin", "end", "acknowledgements", "credit_bytes", "alive", "catch_up_bytes_per_second", "reads_packed", "packed_acknowledgements", "reads_rounds", "acknowledged_round", "excluded", "echoed_probe", "rejected_uses", "indexing")
    IDENTITY_FIELD_NUMBER: _ClassVar[int]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    ACKNOWLEDGEMENTS_FIELD_NUMBER: _ClassVar[int]
    CREDIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    ALIVE_FIELD_NUMBER: _ClassVar[int]
    CATCH_UP_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    READS_PACKED_FIELD_NUMBER: _ClassVar[int]
    PACKED_ACKNOWLEDGEMENTS_FIELD_NUMBER: _ClassVar[int]
    READS_ROUNDS_FIELD_NUMBER: _ClassVar[int]
    ACKNOWLEDGED_ROUND_FIELD_NUMBER: _ClassVar[int]
    EXCLUDED_FIELD_NUMBER: _ClassVar[int]
    ECHOED_PROBE_FIELD_NUMBER: _ClassVar[int]
    REJECTED_USES_FIELD_NUMBER: _ClassVar[int]
    INDEXING_FIELD_NUMBER: _ClassVar[int]
    identity: FollowerIdentity
    begin: _containers.RepeatedCompositeFieldContainer[FollowPartition]
    end: _containers.RepeatedScalarFieldContainer[int]
    acknowledgements: _containers.RepeatedCompositeFieldContainer[FollowAcknowledgement]
    credit_bytes: int
    alive: bool
    catch_up_bytes_per_second: int
    reads_packed: bool
    packed_acknowledgements: bytes
    reads_rounds: bool
    acknowledged_round: int
    excluded: _containers.RepeatedCompositeFieldContainer[ExcludedPart]
    echoed_probe: int
    rejected_uses: int
    indexing: IndexingPartitions
    def __init__(self, identity: _Optional[_Union[FollowerIdentity, _Mapping]] = ..., begin: _Optional[_Iterable[_Union[FollowPartition, _Mapping]]] = ..., end: _Optional[_Iterable[int]] = ..., acknowledgements: _Optional[_Iterable[_Union[FollowAcknowledgement, _Mapping]]] = ..., credit_bytes: _Optional[int] = ..., alive: _Optional[bool] = ..., catch_up_bytes_per_second: _Optional[int] = ..., reads_packed: _Optional[bool] = ..., packed_acknowledgements: _Optional[bytes] = ..., reads_rounds: _Optional[bool] = ..., acknowledged_round: _Optional[int] = ..., excluded: _Optional[_Iterable[_Union[ExcludedPart, _Mapping]]] = ..., echoed_probe: _Optional[int] = ..., rejected_uses: _Optional[int] = ..., indexing: _Optional[_Union[IndexingPartitions, _Mapping]] = ...) -> None: ...

class IndexingPartitions(_message.Message):
    __slots__ = ("handles",)
    HANDLES_FIELD_NUMBER: _ClassVar[int]
    handles: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, handles: _Optional[_Iterable[int]] = ...) -> None: ...

class ExcludedPart(_message.Message):
    __slots__ = ("round", "handle")
    ROUND_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    round: int
    handle: int
    def __init__(self, round: _Optional[int] = ..., handle: _Optional[int] = ...) -> None: ...

class FollowerIdentity(_message.Message):
    __slots__ = ("cluster_id", "broker_id", "broker_epoch")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    broker_id: int
    broker_epoch: int
    def __init__(self, cluster_id: _Optional[str] = ..., broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...

class FollowPartition(_message.Message):
    __slots__ = ("handle", "generation", "topic_id", "partition", "leader_epoch", "fetch_offset", "last_fetched_epoch", "durable_end_offset", "catching_up", "log_start_offset", "reads_arrivals")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    FETCH_OFFSET_FIELD_NUMBER: _ClassVar[int]
    LAST_FETCHED_EPOCH_FIELD_NUMBER: _ClassVar[int]
    DURABLE_END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    CATCHING_UP_FIELD_NUMBER: _ClassVar[int]
    LOG_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    READS_ARRIVALS_FIELD_NUMBER: _ClassVar[int]
    handle: int
    generation: int
    topic_id: bytes
    partition: int
    leader_epoch: int
    fetch_offset: int
    last_fetched_epoch: int
    durable_end_offset: int
    catching_up: bool
    log_start_offset: int
    reads_arrivals: bool
    def __init__(self, handle: _Optional[int] = ..., generation: _Optional[int] = ..., topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., fetch_offset: _Optional[int] = ..., last_fetched_epoch: _Optional[int] = ..., durable_end_offset: _Optional[int] = ..., catching_up: _Optional[bool] = ..., log_start_offset: _Optional[int] = ..., reads_arrivals: _Optional[bool] = ...) -> None: ...

class FollowAcknowledgement(_message.Message):
    __slots__ = ("handle", "generation", "end_offset", "log_start_offset")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    LOG_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    handle: int
    generation: int
    end_offset: int
    log_start_offset: int
    def __init__(self, handle: _Optional[int] = ..., generation: _Optional[int] = ..., end_offset: _Optional[int] = ..., log_start_offset: _Optional[int] = ...) -> None: ...

class FollowResponse(_message.Message):
    __slots__ = ("partitions", "packed", "round", "probe", "arrivals")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    PACKED_FIELD_NUMBER: _ClassVar[int]
    ROUND_FIELD_NUMBER: _ClassVar[int]
    PROBE_FIELD_NUMBER: _ClassVar[int]
    ARRIVALS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[FollowedPartition]
    packed: bytes
    round: bytes
    probe: int
    arrivals: FollowedArrivals
    def __init__(self, partitions: _Optional[_Iterable[_Union[FollowedPartition, _Mapping]]] = ..., packed: _Optional[bytes] = ..., round: _Optional[bytes] = ..., probe: _Optional[int] = ..., arrivals: _Optional[_Union[FollowedArrivals, _Mapping]] = ...) -> None: ...

class FollowedArrivals(_message.Message):
    __slots__ = ("handle", "leader_epoch", "end_offsets", "times_ms")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    END_OFFSETS_FIELD_NUMBER: _ClassVar[int]
    TIMES_MS_FIELD_NUMBER: _ClassVar[int]
    handle: int
    leader_epoch: int
    end_offsets: _containers.RepeatedScalarFieldContainer[int]
    times_ms: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, handle: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., end_offsets: _Optional[_Iterable[int]] = ..., times_ms: _Optional[_Iterable[int]] = ...) -> None: ...

class FollowedPartition(_message.Message):
    __slots__ = ("handle", "generation", "error", "diverging", "records", "high_watermark", "log_start_offset", "rest_bytes", "replicated_offset", "retained_from_offset", "producer_snapshot", "earlier_batches")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    DIVERGING_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    HIGH_WATERMARK_FIELD_NUMBER: _ClassVar[int]
    LOG_START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    REST_BYTES_FIELD_NUMBER: _ClassVar[int]
    REPLICATED_OFFSET_FIELD_NUMBER: _ClassVar[int]
    RETAINED_FROM_OFFSET_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    EARLIER_BATCHES_FIELD_NUMBER: _ClassVar[int]
    handle: int
    generation: int
    error: _types_pb2.Error
    diverging: DivergingEpoch
    records: bytes
    high_watermark: int
    log_start_offset: int
    rest_bytes: int
    replicated_offset: int
    retained_from_offset: int
    producer_snapshot: bytes
    earlier_batches: bytes
    def __init__(self, handle: _Optional[int] = ..., generation: _Optional[int] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., diverging: _Optional[_Union[DivergingEpoch, _Mapping]] = ..., records: _Optional[bytes] = ..., high_watermark: _Optional[int] = ..., log_start_offset: _Optional[int] = ..., rest_bytes: _Optional[int] = ..., replicated_offset: _Optional[int] = ..., retained_from_offset: _Optional[int] = ..., producer_snapshot: _Optional[bytes] = ..., earlier_batches: _Optional[bytes] = ...) -> None: ...

class DivergingEpoch(_message.Message):
    __slots__ = ("epoch", "end_offset")
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    end_offset: int
    def __init__(self, epoch: _Optional[int] = ..., end_offset: _Optional[int] = ...) -> None: ...
