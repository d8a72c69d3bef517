"""What one broker asks of the controller, and is answered, arrives unchanged at another."""

from typing import Any, Final, get_args

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ottla.cluster.quorum.controller.controller_messages import (
    decode_answer,
    decode_refusal,
    decode_request,
    encode_answer,
    encode_refusal,
    encode_request,
)
from ottla.controller.requests import (
    AclResult,
    AddVoter,
    AdvanceArchiveStart,
    AdvanceMoves,
    AllocateProducerIds,
    AlterBrokerConfigs,
    AlterClientQuotas,
    AlterGroupConfigs,
    AlterPartition,
    AlterPartitions,
    AlterTopicConfigs,
    AlterUserCredentials,
    ArchiveRequest,
    Assignment,
    BeginShutdown,
    CancelMoves,
    CatchUp,
    ChangeArchive,
    ConfigChanges,
    ConfigureRegistry,
    CreateAcls,
    CreatedTopic,
    CreatePartitions,
    CreateTopics,
    CredentialChange,
    DeleteAcls,
    DeleteSchemaVersions,
    DeleteTopics,
    Deletion,
    DescribeMoves,
    EarlierEpoch,
    ElectLeaders,
    EstablishCluster,
    FenceBroker,
    ForgetCopies,
    ListReportedLogs,
    LogReport,
    NewPartitions,
    NewTopic,
    PartitionResult,
    ProducerIdBlock,
    ProposedMember,
    QuotaChanges,
    QuotaResult,
    ReadmitVoter,
    Reassign,
    Reassignment,
    RecordDataProtection,
    RecordDeletions,
    RecordErasure,
    RecordServerPlan,
    RegisterBroker,
    RegisterSchema,
    RegistryRequest,
    RegistryResult,
    RemoveVoter,
    RenewArchiveClaim,
    ReportCopy,
    ReportedLog,
    ReportLogs,
    Request,
    ReserveSchemaIds,
    SetDemotion,
    SetDraining,
    SetFeatureLevel,
    StartMoves,
    TopicResult,
    UnfenceBroker,
    UnregisterBroker,
)
from ottla.model.acls import Acl, AclFilter, Operation, PatternType, Permission, ResourceType
from ottla.model.administration import ConfigChange, ConfigOperation, PlannedMove
from ottla.model.archive import Archive, ArchivedEpoch, ArchiveEntry
from ottla.model.data_protection import DataProtection
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.erasures import Erasure, PartitionReach, Selection, TopicReach
from ottla.model.errors import (
    ERRORS_BY_CODE,
    InvalidRequestError,
    NotControllerError,
    OttlaError,
    TopicAlreadyExistsError,
    UnsupportedVersionError,
)
from ottla.model.external_copies import ExternalCopy
from ottla.model.ids import BrokerEpoch, BrokerId, TopicPartition
from ottla.model.image import BrokerListener, QuotaEntity
from ottla.model.log_condition import LogCondition
from ottla.model.moves import GoalProgress, MoveGoal, MoveGoalKind, MoveProgress, MovesDescription
from ottla.model.registry import SchemaContent, StoredReference
from ottla.model.server_plan import ServerPlan
from ottla.model.users import ScramCredential, ScramMechanism
from ottla.v1.controller_pb2 import ControllerRequest, ControllerResponse

FAST: Final = settings(max_examples=10, deadline=None)

INT32 = st.integers(-(2**31), 2**31 - 1)
INT64 = st.integers(-(2**63), 2**63 - 1)
# No lone surrogates: no client can send one.
TEXT = st.text(st.characters(exclude_categories=["Cs"]), max_size=20)
CONFIGS = st.dictionaries(TEXT, TEXT, max_size=3)
FLAG = st.booleans()
UUIDS = st.uuids()
PARTITIONS = st.builds(TopicPartition, TEXT, INT32)
ENTITIES = st.builds(QuotaEntity, user=st.none() | TEXT, client_id=st.none() | TEXT)


def several(values: st.SearchStrategy[object]) -> st.SearchStrategy[tuple[object, ...]]:
    return st.lists(values, max_size=3).map(tuple)


def life(kind: type) -> st.SearchStrategy[object]:
    return st.builds(kind, broker_id=INT32, broker_epoch=INT64)


CHANGES = several(
    st.builds(
        ConfigChanges,
        name=TEXT,
        changes=several(
            st.builds(
                ConfigChange, key=TEXT, operation=st.sampled_from(ConfigOperation), value=TEXT
            )
        ),
        replaces=FLAG,
    )
)

ARCHIVES = st.builds(
    Archive,
    version=INT64,
    start_offset=INT64,
    end_offset=INT64,
    manifest=st.none()
    | st.builds(
        ArchiveEntry,
        **dict.fromkeys(ArchiveEntry.__struct_fields__, INT64)
        | {"name": TEXT, "crc32c": st.integers(0, 2**32 - 1), "height": INT32},
    ),
    epochs=several(st.builds(ArchivedEpoch, INT32, INT64)),
)

ACLS = several(
    st.builds(
        Acl,
        resource_type=st.sampled_from(ResourceType),
        name=TEXT,
        pattern_type=st.sampled_from(PatternType),
        principal=TEXT,
        host=TEXT,
        operation=st.sampled_from(Operation),
        permission=st.sampled_from(Permission),
    )
)

GOALS = st.builds(
    MoveGoal,
    kind=st.sampled_from(MoveGoalKind),
    brokers=several(INT32),
    topic=TEXT,
    absent_brokers=several(INT32),
    has_started=FLAG,
)
MOVE = {
    "topic_partition": PARTITIONS,
    "replicas_before": several(INT32),
    "replicas": several(INT32),
}

REQUESTS: dict[type, st.SearchStrategy[object]] = {
    CreateTopics: st.builds(
        CreateTopics,
        topics=several(
            st.builds(
                NewTopic,
                name=TEXT,
                partitions=st.none() | INT32,
                replication_factor=st.none() | INT32,
                configs=CONFIGS,
                assignments=several(st.builds(Assignment, INT32, several(INT32))),
            )
        ),
        validate_only=FLAG,
    ),
    DeleteTopics: st.builds(DeleteTopics, names=several(TEXT), topic_ids=several(UUIDS)),
    CreatePartitions: st.builds(
        CreatePartitions,
        topics=several(
            st.builds(
                NewPartitions,
                name=TEXT,
                partitions=INT32,
                assignments=st.none() | several(several(INT32)),
            )
        ),
        validate_only=FLAG,
    ),
    AlterTopicConfigs: st.builds(AlterTopicConfigs, topics=CHANGES, validate_only=FLAG),
    AlterBrokerConfigs: st.builds(AlterBrokerConfigs, brokers=CHANGES, validate_only=FLAG),
    AlterGroupConfigs: st.builds(AlterGroupConfigs, groups=CHANGES, validate_only=FLAG),
    RegisterBroker: st.builds(
        RegisterBroker,
        cluster_id=TEXT,
        broker_id=INT32,
        incarnation_id=st.binary(max_size=20),
        host=TEXT,
        grpc_port=INT32,
        rack=TEXT,
        clean_shutdown=FLAG,
        directory_id=st.binary(max_size=20),
        voter=FLAG,
        replaces_epoch=st.none() | INT64,
        reports_logs=FLAG,
        listeners=several(
            st.builds(
                BrokerListener,
                name=TEXT,
                host=TEXT,
                port=INT32,
                security_protocol=TEXT,
                any_address=FLAG,
            )
        ),
    ),
    FenceBroker: life(FenceBroker),
    UnfenceBroker: life(UnfenceBroker),
    BeginShutdown: life(BeginShutdown),
    AllocateProducerIds: life(AllocateProducerIds),
    UnregisterBroker: st.builds(UnregisterBroker, broker_id=INT32),
    RecordDataProtection: st.builds(
        RecordDataProtection,
        protection=st.builds(
            DataProtection,
            restricts_clients=st.booleans(),
            requires_logins=st.booleans(),
            enforces_rules=st.booleans(),
        ),
    ),
    RecordErasure: st.builds(
        RecordErasure,
        asked_at_ms=INT64,
        partition_count=INT32,
        erasure=st.builds(
            Erasure,
            erasure_id=TEXT,
            topics=several(
                st.builds(
                    TopicReach,
                    topic_id=st.uuids(),
                    name=TEXT,
                    kind=...,
                    selection=st.none() | st.builds(Selection, field=TEXT),
                    partitions=several(
                        st.builds(
                            PartitionReach, partition=INT32, leader_epoch=INT32, end_offset=INT64
                        )
                    ),
                )
            ),
            key_digests=st.binary(max_size=24),
            from_ms=st.none() | INT64,
        ),
    ),
    ReportCopy: st.builds(
        ReportCopy,
        copy=st.builds(
            ExternalCopy, copy_id=TEXT, name=TEXT, topics=several(TEXT), erasures_applied=INT32
        ),
    ),
    ForgetCopies: st.builds(ForgetCopies, copy_ids=several(TEXT)),
    RecordServerPlan: st.builds(
        RecordServerPlan,
        plan=st.builds(
            ServerPlan,
            revision=INT32,
            installed_on=st.text("ab.", max_size=5),
            has_ancestors=st.booleans(),
            removed_servers=st.lists(INT32, max_size=3).map(tuple),
        ),
        replaces_revision=INT32,
    ),
    SetDemotion: st.builds(
        SetDemotion,
        broker_id=INT32,
        demotion=st.none()
        | st.builds(Demotion, cause=st.sampled_from(DemotionCause), since_ms=INT32),
        is_automatic=FLAG,
    ),
    SetDraining: st.builds(SetDraining, broker_id=INT32, draining=FLAG),
    AlterPartitions: st.builds(
        AlterPartitions,
        broker_id=INT32,
        broker_epoch=INT64,
        partitions=several(
            st.builds(
                AlterPartition,
                topic_id=UUIDS,
                partition=INT32,
                leader_epoch=INT32,
                partition_epoch=INT32,
                isr=several(st.builds(ProposedMember, INT32, INT64)),
            )
        ),
    ),
    ReportLogs: st.builds(
        ReportLogs,
        broker_id=INT32,
        broker_epoch=INT64,
        logs=several(
            st.builds(
                LogReport,
                topic_id=UUIDS,
                partition=INT32,
                leader_epoch=INT32,
                last_epoch=INT32,
                end_offset=INT64,
                high_watermark=INT64,
                condition=st.sampled_from(LogCondition),
                waited_ms=INT64,
                stopped_end_offset=INT64,
                stopped_last_epoch=INT32,
                earlier_epochs=st.tuples(st.builds(EarlierEpoch, INT32, INT32)),
            )
        ),
    ),
    Reassign: st.builds(
        Reassign,
        partitions=several(
            st.builds(Reassignment, topic_partition=PARTITIONS, replicas=several(INT32))
        ),
        keeps_replication_factor=FLAG,
    ),
    ListReportedLogs: st.just(ListReportedLogs()),
    StartMoves: st.builds(StartMoves, goal=GOALS),
    CancelMoves: st.just(CancelMoves()),
    DescribeMoves: st.just(DescribeMoves()),
    AdvanceMoves: st.builds(
        AdvanceMoves, goals=several(GOALS), moves=several(st.builds(PlannedMove, **MOVE))
    ),
    ElectLeaders: st.builds(
        ElectLeaders,
        partitions=st.none() | several(PARTITIONS),
        unclean=FLAG,
        leader=st.none() | INT32,
    ),
    EstablishCluster: st.builds(EstablishCluster, cluster_id=TEXT),
    AddVoter: st.builds(AddVoter, broker_id=INT32),
    RemoveVoter: st.builds(RemoveVoter, broker_id=INT32),
    ReadmitVoter: st.builds(ReadmitVoter, broker_id=INT32, directory_id=st.binary(max_size=20)),
    SetFeatureLevel: st.builds(SetFeatureLevel, name=TEXT, level=INT32, validate_only=FLAG),
    AlterClientQuotas: st.builds(
        AlterClientQuotas,
        entities=several(
            st.builds(
                QuotaChanges,
                entity=ENTITIES,
                changes=st.dictionaries(TEXT, st.none() | st.floats(allow_nan=False), max_size=3),
            )
        ),
        validate_only=FLAG,
    ),
    CreateAcls: st.builds(CreateAcls, acls=ACLS),
    DeleteAcls: st.builds(DeleteAcls, filters=several(st.builds(AclFilter))),
    CatchUp: st.builds(CatchUp),
    ChangeArchive: st.builds(
        ChangeArchive, topic_id=UUIDS, partition=INT32, leader_epoch=INT32, archive=ARCHIVES
    ),
    AdvanceArchiveStart: st.builds(
        AdvanceArchiveStart, topic_id=UUIDS, partition=INT32, leader_epoch=INT32, start_offset=INT64
    ),
    RecordDeletions: st.builds(
        RecordDeletions,
        deletions=several(
            st.builds(Deletion, topic_id=UUIDS, partition=INT32, leader_epoch=INT32, offset=INT64)
        ),
    ),
    RenewArchiveClaim: st.builds(RenewArchiveClaim, prefix=TEXT, claim=TEXT),
    RegisterSchema: st.builds(
        RegisterSchema,
        subject=TEXT,
        schema=st.builds(
            SchemaContent,
            schema_type=TEXT,
            size_bytes=INT32,
            references=several(st.builds(StoredReference, TEXT, TEXT, INT32)),
        ),
        compared_ids=several(INT32),
        schema_id=st.none() | INT32,
        version=st.none() | INT32,
    ),
    DeleteSchemaVersions: st.builds(
        DeleteSchemaVersions, subject=TEXT, version=st.none() | INT32, permanent=FLAG
    ),
    ConfigureRegistry: st.builds(
        ConfigureRegistry, subject=st.none() | TEXT, compatibility=st.none() | TEXT, force=FLAG
    ),
    ReserveSchemaIds: st.builds(ReserveSchemaIds, next_id=INT32),
    AlterUserCredentials: st.builds(
        AlterUserCredentials,
        changes=several(
            st.builds(
                CredentialChange,
                user=TEXT,
                mechanism=st.sampled_from(ScramMechanism),
                credential=st.none() | st.builds(ScramCredential, iterations=INT32),
            )
        ),
    ),
}

CREATED = several(
    st.builds(
        CreatedTopic,
        name=TEXT,
        topic_id=st.none() | UUIDS,
        partitions=INT32,
        replication_factor=INT32,
        configs=CONFIGS,
    )
)
TOPICS = several(st.builds(TopicResult, name=TEXT))
OF_PARTITIONS = several(st.builds(PartitionResult, topic_partition=PARTITIONS))

ANSWERS: dict[type, st.SearchStrategy[object]] = {
    CreateTopics: CREATED,
    DeleteTopics: TOPICS,
    CreatePartitions: TOPICS,
    AlterTopicConfigs: TOPICS,
    AlterBrokerConfigs: TOPICS,
    AlterGroupConfigs: TOPICS,
    RegisterBroker: INT64,
    FenceBroker: st.none(),
    UnfenceBroker: st.none(),
    BeginShutdown: st.integers(0, 2**31 - 1),
    AllocateProducerIds: st.builds(
        ProducerIdBlock, first=st.integers(0, 2**63 - 1), count=st.integers(0, 2**31 - 1)
    ),
    UnregisterBroker: st.none(),
    RecordDataProtection: st.none(),
    RecordErasure: st.none(),
    ReportCopy: st.none(),
    ForgetCopies: st.none(),
    RecordServerPlan: st.none(),
    SetDemotion: st.none(),
    SetDraining: st.none(),
    AlterPartitions: OF_PARTITIONS,
    ReportLogs: st.none(),
    RecordDeletions: st.none(),
    StartMoves: st.none(),
    CancelMoves: st.none(),
    AdvanceMoves: OF_PARTITIONS,
    DescribeMoves: st.builds(
        MovesDescription,
        goals=several(st.builds(GoalProgress, goal=GOALS, waiting_partitions=st.none() | INT32)),
        moves=several(st.builds(MoveProgress, **MOVE, copied_bytes=INT64, problem=TEXT)),
        metadata_offset=INT64,
    ),
    ListReportedLogs: several(
        st.builds(
            ReportedLog,
            topic_partition=PARTITIONS,
            broker_id=INT32,
            end_offset=INT64,
            high_watermark=INT64,
            condition=st.sampled_from(LogCondition),
        )
    ),
    Reassign: OF_PARTITIONS,
    ElectLeaders: OF_PARTITIONS,
    EstablishCluster: TEXT,
    ReadmitVoter: st.none(),
    AddVoter: st.none(),
    RemoveVoter: st.none(),
    SetFeatureLevel: st.none(),
    AlterClientQuotas: several(st.builds(QuotaResult, entity=ENTITIES)),
    CreateAcls: several(st.builds(AclResult)),
    DeleteAcls: several(st.builds(AclResult, acls=ACLS)),
    AlterUserCredentials: several(st.builds(AclResult)),
    CatchUp: st.none(),
    **dict.fromkeys(get_args(ArchiveRequest), st.none()),
    **dict.fromkeys(
        get_args(RegistryRequest),
        st.builds(RegistryResult, versions=several(INT32), error_code=INT32, message=TEXT),
    ),
}

KINDS = sorted(get_args(Request), key=lambda kind: kind.__name__)


def test_no_kind_of_request_is_forgotten() -> None:
    kinds = set(get_args(Request))

    assert (set(REQUESTS), set(ANSWERS)) == (kinds, kinds)


def test_every_message_is_a_kind_of_request() -> None:
    fields = ControllerRequest.DESCRIPTOR.oneofs_by_name["kind"].fields

    assert len(fields) == len(KINDS)


@FAST
@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.__name__)
@given(data=st.data())
def test_request_arrives_as_it_was_sent(kind: type, data: st.DataObject) -> None:
    request: Any = data.draw(REQUESTS[kind])

    sent = encode_request(request, sender=BrokerId(2), timeout_ms=7)

    received = ControllerRequest.FromString(sent.SerializeToString())
    assert (decode_request(received), received.sender_id, received.timeout_ms) == (request, 2, 7)


@FAST
@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.__name__)
@given(data=st.data())
def test_answer_arrives_as_it_was_given(kind: type, data: st.DataObject) -> None:
    request: Any = data.draw(REQUESTS[kind])
    answer = data.draw(ANSWERS[kind])

    sent = encode_answer(request, answer, metadata_offset=9).SerializeToString()

    received = ControllerResponse.FromString(sent)
    assert (decode_answer(request, received), received.metadata_offset) == (answer, 9)
    assert decode_refusal(received) is None


def test_error_of_a_part_keeps_its_class_and_message() -> None:
    request = CreateTopics(topics=())
    failed = CreatedTopic(name="web", error=TopicAlreadyExistsError("there is a topic 'web'"))

    message = encode_answer(request, (failed,), metadata_offset=1)

    (result,) = decode_answer(request, message)
    assert isinstance(result.error, TopicAlreadyExistsError)
    assert str(result.error) == "there is a topic 'web'"


def test_error_of_a_partition_keeps_its_class() -> None:
    request = AlterPartitions(broker_id=BrokerId(1), broker_epoch=BrokerEpoch(2), partitions=())
    failed = PartitionResult(
        topic_partition=TopicPartition("web", 3), error=InvalidRequestError("no")
    )

    message = encode_answer(request, (failed,), metadata_offset=1)

    (result,) = decode_answer(request, message)
    assert isinstance(result.error, InvalidRequestError)


@pytest.mark.parametrize("kind", ERRORS_BY_CODE.values(), ids=lambda kind: kind.name)
def test_refusal_keeps_its_class_and_message(kind: type[OttlaError]) -> None:
    refused = decode_refusal(encode_refusal(kind("for a reason"), controller=None))

    assert refused is not None
    error, controller = refused
    assert (type(error), str(error), controller) == (kind, "for a reason", None)


@pytest.mark.parametrize("controller", [0, 2])
def test_refusal_names_the_controller(controller: int) -> None:
    error = NotControllerError("ask another")

    refused = decode_refusal(encode_refusal(error, controller=BrokerId(controller)))

    assert refused is not None
    assert refused[1] == controller


def test_unknown_kind_of_request_is_refused() -> None:
    with pytest.raises(UnsupportedVersionError, match="same version"):
        decode_request(ControllerRequest(timeout_ms=1))


def test_unknown_operation_on_a_setting_is_refused() -> None:
    message = ControllerRequest()
    message.alter_topic_configs.resources.add(name="web").changes.add(key="a", operation=9)

    with pytest.raises(InvalidRequestError, match="alter_topic_configs"):
        decode_request(message)


def test_topic_id_of_the_wrong_length_is_refused() -> None:
    message = ControllerRequest()
    message.alter_partitions.partitions.add(topic_id=b"short")

    with pytest.raises(InvalidRequestError, match="alter_partitions"):
        decode_request(message)
