from ottla.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TransactionPartition(_message.Message):
    __slots__ = ("topic", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class WriteMarkersRequest(_message.Message):
    __slots__ = ("markers", "incarnation_id", "number", "broker_id")
    class Marker(_message.Message):
        __slots__ = ("producer_id", "producer_epoch", "coordinator_epoch", "commit", "epoch_is_raised", "partitions", "leaderships", "coordinator_partition", "decided_at_ms")
        PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
        PRODUCER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        COORDINATOR_EPOCH_FIELD_NUMBER: _ClassVar[int]
        COMMIT_FIELD_NUMBER: _ClassVar[int]
        EPOCH_IS_RAISED_FIELD_NUMBER: _ClassVar[int]
        PARTITIONS_FIELD_NUMBER: _ClassVar[int]
        LEADERSHIPS_FIELD_NUMBER: _ClassVar[int]
        COORDINATOR_PARTITION_FIELD_NUMBER: _ClassVar[int]
        DECIDED_AT_MS_FIELD_NUMBER: _ClassVar[int]
        producer_id: int
        producer_epoch: int
        coordinator_epoch: int
        commit: bool
        epoch_is_raised: bool
        partitions: _containers.RepeatedCompositeFieldContainer[TransactionPartition]
        leaderships: _containers.RepeatedCompositeFieldContainer[WriteMarkersRequest.Leadership]
        coordinator_partition: int
        decided_at_ms: int
        def __init__(self, producer_id: _Optional[int] = ..., producer_epoch: _Optional[int] = ..., coordinator_epoch: _Optional[int] = ..., commit: _Optional[bool] = ..., epoch_is_raised: _Optional[bool] = ..., partitions: _Optional[_Iterable[_Union[TransactionPartition, _Mapping]]] = ..., leaderships: _Optional[_Iterable[_Union[WriteMarkersRequest.Leadership, _Mapping]]] = ..., coordinator_partition: _Optional[int] = ..., decided_at_ms: _Optional[int] = ...) -> None: ...
    class Leadership(_message.Message):
        __slots__ = ("topic_id", "leader_epoch")
        TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
        LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
        topic_id: bytes
        leader_epoch: int
        def __init__(self, topic_id: _Optional[bytes] = ..., leader_epoch: _Optional[int] = ...) -> None: ...
    MARKERS_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_ID_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    markers: _containers.RepeatedCompositeFieldContainer[WriteMarkersRequest.Marker]
    incarnation_id: bytes
    number: int
    broker_id: int
    def __init__(self, markers: _Optional[_Iterable[_Union[WriteMarkersRequest.Marker, _Mapping]]] = ..., incarnation_id: _Optional[bytes] = ..., number: _Optional[int] = ..., broker_id: _Optional[int] = ...) -> None: ...

class PartitionOutcomes(_message.Message):
    __slots__ = ("outcomes",)
    class Outcome(_message.Message):
        __slots__ = ("error",)
        ERROR_FIELD_NUMBER: _ClassVar[int]
        error: _types_pb2.Error
        def __init__(self, error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    outcomes: _containers.RepeatedCompositeFieldContainer[PartitionOutcomes.Outcome]
    def __init__(self, outcomes: _Optional[_Iterable[_Union[PartitionOutcomes.Outcome, _Mapping]]] = ...) -> None: ...

class WriteMarkersResponse(_message.Message):
    __slots__ = ("markers",)
    MARKERS_FIELD_NUMBER: _ClassVar[int]
    markers: _containers.RepeatedCompositeFieldContainer[PartitionOutcomes]
    def __init__(self, markers: _Optional[_Iterable[_Union[PartitionOutcomes, _Mapping]]] = ...) -> None: ...

class AddPartitionsRequest(_message.Message):
    __slots__ = ("transactional_id", "producer_id", "producer_epoch", "partitions", "verify_only", "broker_id")
    TRANSACTIONAL_ID_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    VERIFY_ONLY_FIELD_NUMBER: _ClassVar[int]
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    transactional_id: str
    producer_id: int
    producer_epoch: int
    partitions: _containers.RepeatedCompositeFieldContainer[TransactionPartition]
    verify_only: bool
    broker_id: int
    def __init__(self, transactional_id: _Optional[str] = ..., producer_id: _Optional[int] = ..., producer_epoch: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[TransactionPartition, _Mapping]]] = ..., verify_only: _Optional[bool] = ..., broker_id: _Optional[int] = ...) -> None: ...

class AddPartitionsResponse(_message.Message):
    __slots__ = ("partitions", "error")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    partitions: PartitionOutcomes
    error: _types_pb2.Error
    def __init__(self, partitions: _Optional[_Union[PartitionOutcomes, _Mapping]] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...
