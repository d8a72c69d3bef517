"""Messages between brokers and the controller stay as brokers of other versions know them.

During an upgrade, brokers of two versions ask each other's controller. The bytes below were written
once and stay: a message may gain a field, and nothing else.
"""

from typing import Any, Final, get_args
from uuid import UUID

import pytest

from ottla.cluster.quorum.controller.controller_messages import (
    decode_request,
    encode_answer,
    encode_request,
)
from ottla.controller.requests import (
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
from ottla.model.administration import ConfigChange, ConfigOperation
from ottla.model.archive import Archive, ArchivedEpoch
from ottla.model.data_protection import DataProtection
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.erasures import Erasure
from ottla.model.errors import InvalidRequestError
from ottla.model.external_copies import CopyKind, ExternalCopy
from ottla.model.ids import (
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    Offset,
    PartitionEpoch,
    ProducerId,
    TopicId,
    TopicPartition,
)
from ottla.model.image import BrokerListener, GrpcEndpoint, QuotaEntity
from ottla.model.log_condition import LogCondition
from ottla.model.moves import MoveGoal, MoveGoalKind
from ottla.model.registry import SchemaContent, StoredReference
from ottla.model.server_plan import ServerPlan
from ottla.model.users import ScramCredential, ScramMechanism
from ottla.v1.controller_pb2 import ControllerRequest

TOPIC_ID: Final = TopicId(UUID(int=7))
CHANGES: Final = (
    ConfigChanges(
        name="web",
        changes=(ConfigChange(key="a", operation=ConfigOperation.APPEND, value="b"),),
        replaces=True,
    ),
)
WEB_3: Final = TopicPartition("web", 3)
NO: Final = InvalidRequestError("no")

ACL: Final = Acl(
    ResourceType.TOPIC, "web", PatternType.PREFIXED, "User:a", "*", Operation.READ, Permission.ALLOW
)

REQUESTS: Final[list[tuple[Any, str]]] = [
    (RenewArchiveClaim(prefix="p", claim="c"), "0807a00102e205060a0170120163"),
    (
        RecordDeletions(
            deletions=(Deletion(topic_id=UUID(int=1), partition=2, leader_epoch=3, offset=4),)
        ),
        "0807a00102fa051a0a180a1000000000000000000000000000000001100218032004",
    ),
    (
        AdvanceArchiveStart(topic_id=UUID(int=1), partition=2, leader_epoch=3, start_offset=4),
        "0807a00102da05180a1000000000000000000000000000000001100218032004",
    ),
    (
        ChangeArchive(
            topic_id=UUID(int=1),
            partition=2,
            leader_epoch=3,
            archive=Archive(version=4, start_offset=5, end_offset=6, epochs=(ArchivedEpoch(3, 5),)),
        ),
        "0807a00102d205240a100000000000000000000000000000000110021803220c0804100518062a0408031005",
    ),
    (CatchUp(), "0807a00102b20300"),
    (ReserveSchemaIds(next_id=3), "0807a00102aa03020803"),
    (
        ConfigureRegistry(subject="s", compatibility="", mode="IMPORT", force=True),
        "0807a00102a2030f0a017312001a06494d504f52542001",
    ),
    (
        DeleteSchemaVersions(subject="s", version=2, permanent=True),
        "0807a001029a03070a017310021801",
    ),
    (
        RegisterSchema(
            subject="s",
            schema=SchemaContent("AVRO", b"t", 1, b"f", b"n", (StoredReference("a", "b", 2),)),
            reference_ids=(3,),
            compatibility="FULL",
            compared_ids=(4,),
            schema_id=5,
            version=6,
        ),
        (
            "0807a001029203300a0173121b12044156524f1a017420012a016632016e3a080a01611201621802"
            "1a0103220446554c4c2a010430053806"
        ),
    ),
    (
        CreateTopics(
            topics=(
                NewTopic(
                    name="web",
                    partitions=3,
                    replication_factor=0,
                    configs={"a": "b"},
                    assignments=(Assignment(1, (BrokerId(0), BrokerId(2))),),
                ),
                NewTopic(name=""),
            ),
            validate_only=True,
        ),
        "0807121f0a190a037765621003180022060a01611201622a060801120200020a001001a00102",
    ),
    (CreateTopics(topics=()), "08071200a00102"),
    (
        DeleteTopics(names=("web", ""), topic_ids=(TOPIC_ID,)),
        "08071a190a037765620a00121000000000000000000000000000000007a00102",
    ),
    (DeleteTopics(), "08071a00a00102"),
    (
        CreatePartitions(
            topics=(
                NewPartitions(
                    name="web", partitions=5, assignments=((BrokerId(0), BrokerId(1)), ())
                ),
                NewPartitions(name="a", partitions=2),
                NewPartitions(name="b", partitions=2, assignments=()),
            ),
            validate_only=True,
        ),
        "080722250a110a0377656210051a080a040a0200010a000a050a016110020a070a016210021a001001a00102",
    ),
    (
        AlterTopicConfigs(topics=CHANGES, validate_only=True),
        "08072a150a110a0377656212080a016110021a016218011001a00102",
    ),
    (AlterBrokerConfigs(brokers=CHANGES), "080732130a110a0377656212080a016110021a01621801a00102"),
    (AlterGroupConfigs(groups=CHANGES), "0807a00102f201130a110a0377656212080a016110021a01621801"),
    (
        RegisterBroker(
            cluster_id="c",
            broker_id=BrokerId(1),
            incarnation_id=b"i",
            host="h",
            grpc_port=4,
            rack="r",
            clean_shutdown=True,
            directory_id=b"d",
            voter=True,
            listeners=(
                BrokerListener(
                    name="n", host="h", port=5, security_protocol="SSL", any_address=True
                ),
            ),
            metadata_level=2,
            version="v",
            reports_logs=True,
            grpc_listeners=(GrpcEndpoint("g", "h", 6),),
            certificate_ends_at_ms=8,
        ),
        (
            "08073a3b0a016310011a0169220168280432017238014201644801520f0a016e120168180522"
            "0353534c28015802620176680172080a016712016818067808a00102"
        ),
    ),
    (FenceBroker(broker_id=BrokerId(1), broker_epoch=BrokerEpoch(5)), "0807420408011005a00102"),
    (UnfenceBroker(broker_id=BrokerId(1), broker_epoch=BrokerEpoch(5)), "08074a0408011005a00102"),
    (BeginShutdown(broker_id=BrokerId(1), broker_epoch=BrokerEpoch(5)), "0807520408011005a00102"),
    (AllocateProducerIds(broker_id=BrokerId(0), broker_epoch=BrokerEpoch(0)), "08076200a00102"),
    (UnregisterBroker(broker_id=BrokerId(0)), "08075a00a00102"),
    (
        SetDemotion(broker_id=BrokerId(1), demotion=Demotion(cause=DemotionCause.DISK)),
        "0807a00102820606080112020802",
    ),
    (
        RecordErasure(
            erasure=Erasure(erasure_id="a", topics=(), from_ms=0), asked_at_ms=0, partition_count=0
        ),
        "0807a00102a206070a050a01613800",
    ),
    (
        ReportCopy(copy=ExternalCopy(copy_id="a", kind=CopyKind.LOADER, name="b")),
        "0807a00102aa060a0a080a016110021a0162",
    ),
    (ForgetCopies(copy_ids=("a",)), "0807a00102b206030a0161"),
    (
        RecordServerPlan(
            plan=ServerPlan(revision=2, installed_on="a", removed_servers=(3,)), replaces_revision=1
        ),
        "0807a001028a060e0a0a080212016118012201031001",
    ),
    (
        RecordDataProtection(
            protection=DataProtection(restricts_clients=True, enforces_rules=True)
        ),
        "0807a001029202060a0408011801",
    ),
    (SetDraining(broker_id=BrokerId(1), draining=True), "08078a010408011001a00102"),
    (
        AlterPartitions(
            broker_id=BrokerId(1),
            broker_epoch=BrokerEpoch(5),
            partitions=(
                AlterPartition(
                    topic_id=TOPIC_ID,
                    partition=3,
                    leader_epoch=LeaderEpoch(4),
                    partition_epoch=PartitionEpoch(6),
                    isr=(
                        ProposedMember(BrokerId(1), BrokerEpoch(5)),
                        ProposedMember(BrokerId(0), BrokerEpoch(0)),
                    ),
                ),
            ),
        ),
        (
            "08077226080110051a200a10000000000000000000000000000000071003180420062a040801"
            "10052a00a00102"
        ),
    ),
    (
        ReportLogs(
            broker_id=BrokerId(1),
            broker_epoch=BrokerEpoch(5),
            logs=(
                LogReport(
                    topic_id=TOPIC_ID,
                    partition=3,
                    leader_epoch=LeaderEpoch(4),
                    last_epoch=LeaderEpoch(-1),
                    end_offset=Offset(8),
                    high_watermark=Offset(7),
                    condition=LogCondition.SUSPECT,
                    waited_ms=9,
                ),
            ),
        ),
        (
            "0807a00102b2012f080110051a290a10000000000000000000000000000000071003180420ff"
            "ffffffffffffffff012808300738034009"
        ),
    ),
    (ListReportedLogs(), "0807a00102ba0100"),
    (
        StartMoves(goal=MoveGoal(MoveGoalKind.DRAIN, brokers=(1,))),
        "0807a00102c201090a0708031201012804",
    ),
    (CancelMoves(), "0807a00102ca0100"),
    (DescribeMoves(), "0807a00102d20100"),
    (
        AdvanceMoves(goals=(), reached=(MoveGoal(MoveGoalKind.DRAIN, brokers=(1,)),)),
        "0807a00102da0109220708031201012804",
    ),
    (
        Reassign(
            partitions=(
                Reassignment(topic_partition=WEB_3, replicas=(BrokerId(1), BrokerId(0))),
                Reassignment(topic_partition=WEB_3, replicas=()),
            ),
            keeps_replication_factor=True,
        ),
        "08077a180a0b0a0377656210031a0201000a070a0377656210031001a00102",
    ),
    (
        ElectLeaders(partitions=(WEB_3,), unclean=True, leader=BrokerId(0)),
        "080782010d0a070a03776562100310012000a00102",
    ),
    (ElectLeaders(partitions=()), "0807820100a00102"),
    (ElectLeaders(partitions=None), "08078201021801a00102"),
    (ReadmitVoter(broker_id=BrokerId(1), directory_id=b"d"), "08079201050801120164a00102"),
    (AddVoter(broker_id=BrokerId(1)), "0807a001028205020801"),
    (RemoveVoter(broker_id=BrokerId(1)), "0807a001028a05020801"),
    (EstablishCluster(cluster_id="c"), "08079a01030a0163a00102"),
    (
        AlterClientQuotas(
            entities=(
                QuotaChanges(
                    entity=QuotaEntity(user="u", client_id=None),
                    changes={"a": 1.5, "b": None, "c": 0.0},
                ),
                QuotaChanges(entity=QuotaEntity(user=None, client_id=""), changes={}),
            ),
            validate_only=True,
        ),
        (
            "0807a00102aa01300a260a030a0175120c0a016111000000000000f83f12030a0162120c0a01"
            "631100000000000000000a040a0212001001"
        ),
    ),
    (SetFeatureLevel(name="f", level=2, validate_only=True), "08076a070a016610021801a00102"),
    (
        CreateAcls(acls=(ACL,)),
        "0807a00102fa011a0a180802120377656218042206557365723a612a012a30033803",
    ),
    (
        DeleteAcls(filters=(AclFilter(name="web"),)),
        "0807a0010282020f0a0d08011203776562180130013801",
    ),
    (
        AlterUserCredentials(
            changes=(
                CredentialChange(
                    user="a",
                    mechanism=ScramMechanism.SHA_512,
                    credential=ScramCredential(b"s", b"k", b"v", 4096),
                ),
                CredentialChange(user="b", mechanism=ScramMechanism.SHA_256),
            )
        ),
        "0807a001028a021c0a130a016110021a0c0a017312016b1a01762080200a050a01621001",
    ),
]

ANSWERS: Final[list[tuple[Any, Any, str]]] = [
    (
        CreateTopics(topics=()),
        (
            CreatedTopic(
                name="web",
                topic_id=TOPIC_ID,
                partitions=3,
                replication_factor=2,
                configs={"a": "b"},
            ),
            CreatedTopic(name="a", error=NO),
        ),
        (
            "080912230a037765621a10000000000000000000000000000000072003280232060a01611201"
            "6212210a01611206082a12026e6f20ffffffffffffffffff0128ffffffffffffffffff01"
        ),
    ),
    (
        DeleteTopics(),
        (TopicResult(name="web", error=NO), TopicResult(name="a")),
        "0809120d0a037765621206082a12026e6f12030a0161",
    ),
    (CreatePartitions(topics=()), (TopicResult(name="web"),), "080912050a03776562"),
    (AlterTopicConfigs(topics=()), (TopicResult(name="web"),), "080912050a03776562"),
    (AlterBrokerConfigs(brokers=()), (TopicResult(name="web"),), "080912050a03776562"),
    (AlterGroupConfigs(groups=()), (TopicResult(name="web"),), "080912050a03776562"),
    (
        AlterPartitions(broker_id=BrokerId(1), broker_epoch=BrokerEpoch(5), partitions=()),
        (PartitionResult(topic_partition=WEB_3, error=NO), PartitionResult(topic_partition=WEB_3)),
        "0809120f0a037765621206082a12026e6f380312070a037765623803",
    ),
    (Reassign(partitions=()), (PartitionResult(topic_partition=WEB_3),), "080912070a037765623803"),
    (
        ElectLeaders(partitions=None),
        (PartitionResult(topic_partition=WEB_3),),
        "080912070a037765623803",
    ),
    (
        AlterClientQuotas(entities=()),
        (QuotaResult(entity=QuotaEntity(user="", client_id=None), error=NO),),
        "0809120c1206082a12026e6f42020a00",
    ),
    (
        ListReportedLogs(),
        (
            ReportedLog(
                topic_partition=WEB_3,
                broker_id=BrokerId(1),
                end_offset=Offset(8),
                high_watermark=Offset(7),
                condition=LogCondition.DAMAGED,
            ),
        ),
        "0809520f0a0377656210031801200828073004",
    ),
    (
        RegisterBroker(
            cluster_id="c", broker_id=BrokerId(1), incarnation_id=b"i", host="h", grpc_port=4
        ),
        BrokerEpoch(5),
        "08091805",
    ),
    (BeginShutdown(broker_id=BrokerId(1), broker_epoch=BrokerEpoch(5)), 6, "08093006"),
    (
        AllocateProducerIds(broker_id=BrokerId(1), broker_epoch=BrokerEpoch(5)),
        ProducerIdBlock(first=ProducerId(1000), count=500),
        "080920e80728f403",
    ),
    (EstablishCluster(cluster_id="c"), "id", "08093a026964"),
    (ReadmitVoter(broker_id=BrokerId(1), directory_id=b"d"), None, "0809"),
    (AddVoter(broker_id=BrokerId(1)), None, "0809"),
    (RemoveVoter(broker_id=BrokerId(1)), None, "0809"),
]


def test_every_kind_of_request_is_here() -> None:
    assert {type(request) for request, _ in REQUESTS} == set(get_args(Request))


@pytest.mark.parametrize(("request_value", "sent"), REQUESTS, ids=lambda case: type(case).__name__)
def test_request_is_sent_as_ever(request_value: Any, sent: str) -> None:
    message = encode_request(request_value, sender=BrokerId(2), timeout_ms=7)

    assert message.SerializeToString().hex() == sent


@pytest.mark.parametrize(("request_value", "sent"), REQUESTS, ids=lambda case: type(case).__name__)
def test_request_of_another_version_is_understood(request_value: Any, sent: str) -> None:
    assert decode_request(ControllerRequest.FromString(bytes.fromhex(sent))) == request_value


@pytest.mark.parametrize(
    ("request_value", "answer", "sent"), ANSWERS, ids=lambda case: type(case).__name__
)
def test_answer_is_sent_as_ever(request_value: Any, answer: Any, sent: str) -> None:
    message = encode_answer(request_value, answer, metadata_offset=9)

    assert message.SerializeToString().hex() == sent
