"""The state that the metadata log represents, and replay, the only way to change it.

A :class:`MetadataState` is immutable, so any thread may hold one, decide on it, and compare it with
a later one. :class:`Replay` builds the next state from a state and a batch of records. The two
states share whatever the records do not touch: all other topics, and all brokers if none changed. A
batch copies the partitions of the topics that it touches, but none of the maps that grow with the
cluster (:mod:`ottla.model.shared_map`).

Replay rejects nothing. Decisions were validated on this very state (identified by its version, see
:mod:`ottla.controller.state_machine`), so a record that does not fit is our bug: an assertion stops
the node before anything changes. A record or level of a newer version also stops it, but with
:exc:`~ottla.model.errors.UnsupportedVersionError`, because an operator can fix that.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from msgspec import Struct, field

from ottla.controller.archive_records import archive_in, cluster_archive_in
from ottla.controller.erasure_records import copy_in, erasure_in
from ottla.controller.indexes import Indexes
from ottla.controller.records import (
    acl_in,
    broker_in,
    credential_in,
    demotion_in,
    move_goal_in,
    partition_in,
    quota_entity_in,
    server_plan_in,
    topic_id_in,
)
from ottla.controller.schema_records import REGISTRY_KINDS, RegistryReplay
from ottla.model.acls import Acl
from ottla.model.data_protection import DataProtection
from ottla.model.deleted_topics import DeletedTopics
from ottla.model.erasures import Erasure
from ottla.model.errors import UnsupportedVersionError
from ottla.model.external_copies import ExternalCopy
from ottla.model.ids import (
    NO_BROKER,
    BrokerId,
    ControllerEpoch,
    MetadataOffset,
    ProducerId,
    TopicId,
)
from ottla.model.image import (
    BrokerImage,
    ClusterImage,
    Growth,
    PartitionImage,
    QuotaEntity,
    TopicImage,
)
from ottla.model.metadata_levels import DELETED_TOPICS, FIRST_LEVEL, LATEST_LEVEL, METADATA_FEATURE
from ottla.model.replacing import replace
from ottla.model.shared_map import with_changes
from ottla.model.users import ScramCredential, UserMechanism
from ottla.v1 import metadata_record_pb2 as pb

GROWTHS_MAX: Final = 4
"""The additions of partitions that a topic remembers. A numbered write is planned for each."""

SUPPORTED_FEATURES: Final[Mapping[str, int]] = {METADATA_FEATURE: LATEST_LEVEL}
"""The features that this version knows, each with the highest level it can read and write."""

FIRST_PRODUCER_ID: Final = ProducerId(0)


class MetadataState(Struct, frozen=True, kw_only=True):
    """The state after all entries of the metadata log so far."""

    image: ClusterImage
    """What all brokers need to know."""
    version: int = 0
    """Batches that have changed the state. Rises by one with each, so it names a state."""
    next_producer_id: ProducerId = FIRST_PRODUCER_ID
    """The first producer id that is free."""
    feature_levels: Mapping[str, int] = field(default_factory=dict)
    """Features in use."""
    indexes: Indexes = Indexes()

    def __repr__(self) -> str:
        image = self.image
        return (
            f"<MetadataState version {self.version} at {image.metadata_offset}: "
            f"controller {image.controller_id} epoch {image.controller_epoch}, "
            f"{len(image.brokers)} brokers, {len(image.topics)} topics>"
        )


class _TopicDraft(Struct):
    """A topic while records about it are replayed."""

    name: str
    partitions: list[PartitionImage]
    configs: dict[str, str]
    growths: tuple[Growth, ...] = ()


class Replay:
    """One use: give it records one after another, then take the next state."""

    def __init__(self, state: MetadataState) -> None:
        self._image = state.image
        self._brokers: dict[BrokerId, BrokerImage] | None = None
        self._drafts: dict[TopicId, _TopicDraft] = {}
        self._created: set[str] = set()
        self._deleted: dict[TopicId, str] = {}
        self._deleted_topics = state.image.deleted_topics
        self._features = state.feature_levels
        self._next_producer_id = state.next_producer_id
        self._controller = (state.image.controller_id, state.image.controller_epoch)
        self._cluster_id = state.image.cluster_id
        self._voters = state.image.voters
        self._voter_ids = state.image.voter_ids
        self._broker_configs = state.image.broker_configs
        self._indexes = state.indexes
        self._group_configs: dict[str, Mapping[str, str] | None] = {}
        self._acls: dict[Acl, bool] = {}
        self._move_goals = state.image.move_goals
        self._archive = state.image.archive
        self._server_plan = state.image.server_plan
        self._erasures: list[Erasure] = []
        self._copies: dict[str, ExternalCopy | None] = {}
        self._data_protection = state.image.data_protection
        self._user_credentials: dict[UserMechanism, ScramCredential | None] = {}
        self._client_quotas: dict[QuotaEntity, Mapping[str, float] | None] = {}
        self._registry: RegistryReplay | None = None

    def record(self, record: pb.MetadataRecord) -> None:
        """Replay one record; one that does not fit the state is an :exc:`AssertionError`.

        Raises :exc:`UnsupportedVersionError` for one that a newer version wrote.
        """
        kind = record.WhichOneof("kind")
        if kind is None:
            raise UnsupportedVersionError(
                f"the metadata log, at level {self._features.get(METADATA_FEATURE, FIRST_LEVEL)}, "
                "has a record type that this version of Ottla does not know; start this broker "
                "with the same version as the other brokers"
            )
        if kind in REGISTRY_KINDS:
            self._registry = self._registry or RegistryReplay(self._image.registry)
            self._registry.record(kind, record)
        else:
            self._REPLAY_BY_KIND[kind](self, record)

    def state(self, *, metadata_offset: MetadataOffset, version: int) -> MetadataState:
        """Return the state after the records."""
        topics, topic_names = self._topics()
        controller_id, controller_epoch = self._controller
        image = replace(
            self._image,
            cluster_id=self._cluster_id,
            metadata_offset=metadata_offset,
            controller_id=controller_id,
            controller_epoch=controller_epoch,
            brokers=self._image.brokers if self._brokers is None else self._brokers,
            topics=topics,
            topic_names=topic_names,
            deleted_topics=self._deleted_topics,
            voters=self._voters,
            voter_ids=self._voter_ids,
            broker_configs=self._broker_configs,
            group_configs=with_changes(self._image.group_configs, self._group_configs),
            client_quotas=with_changes(self._image.client_quotas, self._client_quotas),
            acls=self._image.acls.changed(self._acls),
            move_goals=self._move_goals,
            archive=self._archive,
            server_plan=self._server_plan,
            data_protection=self._data_protection,
            erasures=self._image.erasures + tuple(self._erasures),
            external_copies=with_changes(self._image.external_copies, self._copies),
            user_credentials=with_changes(self._image.user_credentials, self._user_credentials),
            registry=self._image.registry if self._registry is None else self._registry.registry(),
            metadata_level=self._features.get(METADATA_FEATURE, FIRST_LEVEL),
        )
        return MetadataState(
            image=image,
            version=version,
            next_producer_id=self._next_producer_id,
            feature_levels=self._features,
            indexes=self._indexes.following(self._image, image),
        )

    # --- One method a kind of record ---

    def _cluster_created(self, whole: pb.MetadataRecord) -> None:
        record = whole.cluster_created
        assert record.cluster_id, record
        assert self._cluster_id in ("", record.cluster_id), (record, self._cluster_id)
        self._cluster_id = record.cluster_id

    def _voter_admitted(self, whole: pb.MetadataRecord) -> None:
        record = whole.voter_admitted
        assert record.directory_id, record
        self._voters = {**self._voters, BrokerId(record.broker_id): record.directory_id}

    def _voters_changed(self, whole: pb.MetadataRecord) -> None:
        voters = {
            BrokerId(each.broker_id): each.directory_id for each in whole.voters_changed.voters
        }
        assert voters, whole
        self._voter_ids = frozenset(voters)
        self._voters = {voter: directory for voter, directory in voters.items() if directory}

    def _controller_elected(self, whole: pb.MetadataRecord) -> None:
        record = whole.controller_elected
        elected = (BrokerId(record.broker_id), ControllerEpoch(record.controller_epoch))
        # The same election may be proposed twice, but Raft elects one leader a term.
        assert elected == self._controller or elected[1] > self._controller[1], (
            record,
            self._controller,
        )
        self._controller = elected

    def _broker_registered(self, whole: pb.MetadataRecord) -> None:
        record = whole.broker_registered
        broker_id = BrokerId(record.broker_id)
        known = self._writable_brokers().get(broker_id)
        same_incarnation = known is not None and known.broker_epoch == record.broker_epoch
        assert same_incarnation or known is None or record.broker_epoch > known.broker_epoch, (
            record,
            known,
        )
        broker = broker_in(record)
        if known is not None:
            broker = replace(broker, draining=known.draining, demotion=known.demotion)
        if known is not None and same_incarnation:
            # An amended registration (new address, same process) leaves the broker as it is.
            broker = replace(broker, fenced=known.fenced, shutting_down=known.shutting_down)
        self._writable_brokers()[broker_id] = broker

    def _broker_fencing_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.broker_fencing_changed
        broker = self._broker(record.broker_id, record.broker_epoch)
        # A fenced broker has stopped, in good order or not.
        shutting_down = broker.shutting_down and not record.fenced
        self._writable_brokers()[broker.broker_id] = replace(
            broker, fenced=record.fenced, shutting_down=shutting_down
        )

    def _broker_shutting_down(self, whole: pb.MetadataRecord) -> None:
        record = whole.broker_shutting_down
        broker = self._broker(record.broker_id, record.broker_epoch)
        assert not broker.fenced, (record, broker)
        self._writable_brokers()[broker.broker_id] = replace(broker, shutting_down=True)

    def _broker_demotion_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.broker_demotion_changed
        broker = self._broker(record.broker_id)
        self._writable_brokers()[broker.broker_id] = replace(broker, demotion=demotion_in(record))

    def _broker_draining_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.broker_draining_changed
        broker = self._broker(record.broker_id)
        self._writable_brokers()[broker.broker_id] = replace(broker, draining=record.draining)
        self._end_move_goals_of(broker.broker_id)

    def _move_goal_changed(self, whole: pb.MetadataRecord) -> None:
        changed = move_goal_in(whole.move_goal_changed)
        goals = [goal for goal in self._move_goals if goal.key != changed.key]
        if not whole.move_goal_changed.removed:
            goals.append(changed)
        self._move_goals = tuple(sorted(goals, key=lambda goal: goal.key))

    def _end_move_goals_of(self, broker_id: BrokerId) -> None:
        self._move_goals = tuple(goal for goal in self._move_goals if goal.broker_id != broker_id)

    def _broker_unregistered(self, whole: pb.MetadataRecord) -> None:
        broker = self._broker(whole.broker_unregistered.broker_id)
        assert broker.fenced, broker
        del self._writable_brokers()[broker.broker_id]
        self._end_move_goals_of(broker.broker_id)
        self._broker_configs = {
            owner: configs
            for owner, configs in self._broker_configs.items()
            if owner != broker.broker_id
        }

    def _data_protection_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.data_protection_changed
        self._data_protection = DataProtection(
            restricts_clients=record.restricts_clients,
            requires_logins=record.requires_logins,
            enforces_rules=record.enforces_rules,
        )

    def _server_plan_recorded(self, whole: pb.MetadataRecord) -> None:
        self._server_plan = server_plan_in(whole.server_plan_recorded)

    def _erasure_recorded(self, whole: pb.MetadataRecord) -> None:
        self._erasures.append(erasure_in(whole.erasure_recorded))

    def _copy_reported(self, whole: pb.MetadataRecord) -> None:
        self._copies[whole.copy_reported.copy_id] = copy_in(whole.copy_reported)

    def _copy_forgotten(self, whole: pb.MetadataRecord) -> None:
        self._copies[whole.copy_forgotten.copy_id] = None

    def _broker_config_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.broker_config_changed
        owner = BrokerId(record.broker_id) if record.HasField("broker_id") else None
        configs = dict(self._broker_configs.get(owner, {}))
        if record.HasField("value"):
            configs[record.key] = record.value
        else:
            configs.pop(record.key, None)
        others = {other: of for other, of in self._broker_configs.items() if other != owner}
        self._broker_configs = {**others, owner: configs} if configs else others

    def _group_config_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.group_config_changed
        stored = self._image.group_configs.get(record.group_id)
        configs = dict(self._group_configs.get(record.group_id, stored) or {})
        if record.HasField("value"):
            configs[record.key] = record.value
        else:
            configs.pop(record.key, None)
        self._group_configs[record.group_id] = configs or None

    def _client_quota_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.client_quota_changed
        entity = quota_entity_in(record)
        stored = self._image.client_quotas.get(entity)
        quotas = dict(self._client_quotas.get(entity, stored) or {})
        if record.HasField("value"):
            quotas[record.key] = record.value
        else:
            quotas.pop(record.key, None)
        self._client_quotas[entity] = quotas or None

    def _acl_changed(self, whole: pb.MetadataRecord) -> None:
        self._acls[acl_in(whole.acl_changed.acl)] = not whole.acl_changed.removed

    def _scram_credential_changed(self, whole: pb.MetadataRecord) -> None:
        of, credential = credential_in(whole.scram_credential_changed)
        self._user_credentials[of] = credential

    def _topic_created(self, whole: pb.MetadataRecord) -> None:
        record = whole.topic_created
        topic_id = topic_id_in(record.topic_id)
        assert self._name_is_free(record.name), record
        assert topic_id not in self._drafts, record
        assert topic_id not in self._image.topic_names, record
        self._drafts[topic_id] = _TopicDraft(record.name, [], {})
        self._created.add(record.name)

    def _topic_grown(self, whole: pb.MetadataRecord) -> None:
        record = whole.topic_grown
        draft = self._draft(record.topic_id)
        growth = Growth(earlier_count=record.earlier_count, at_ms=record.at_ms)
        draft.growths = (*draft.growths, growth)[-GROWTHS_MAX:]

    def _partition_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.partition_changed
        partitions = self._draft(record.topic_id).partitions
        partition = partition_in(record)
        _check_partition(partition)
        assert 0 <= record.partition <= len(partitions), record
        if record.partition == len(partitions):
            partitions.append(partition)
            return
        before = partitions[record.partition]
        assert partition.partition_epoch > before.partition_epoch, (record, before)
        new_controller_term = partition.leader != before.leader
        assert partition.leader_epoch >= before.leader_epoch + new_controller_term, (record, before)
        if before.archive is not None:
            partition = replace(partition, archive=before.archive)
        partitions[record.partition] = partition

    def _archive_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.archive_changed
        partitions, archive = self._draft(record.topic_id).partitions, archive_in(record.archive)
        assert self._archive is not None, record
        assert archive.start_offset <= archive.end_offset, record
        partitions[record.partition] = replace(partitions[record.partition], archive=archive)

    def _cluster_archive_changed(self, whole: pb.MetadataRecord) -> None:
        self._archive = cluster_archive_in(whole.cluster_archive_changed)

    def _topic_config_changed(self, whole: pb.MetadataRecord) -> None:
        record = whole.topic_config_changed
        configs = self._draft(record.topic_id).configs
        if record.HasField("value"):
            configs[record.key] = record.value
        else:
            configs.pop(record.key, None)

    def _topic_deleted(self, whole: pb.MetadataRecord) -> None:
        record = whole.topic_deleted
        name = self._draft(record.topic_id).name
        topic_id = topic_id_in(record.topic_id)
        del self._drafts[topic_id]
        self._created.discard(name)
        self._deleted[topic_id] = name
        self._deleted_topics = self._deleted_topics.with_added(topic_id)
        self._move_goals = tuple(goal for goal in self._move_goals if goal.topic != name)

    def _producer_ids_allocated(self, whole: pb.MetadataRecord) -> None:
        record = whole.producer_ids_allocated
        assert record.next_producer_id > self._next_producer_id, (record, self._next_producer_id)
        self._next_producer_id = ProducerId(record.next_producer_id)

    def _feature_level(self, whole: pb.MetadataRecord) -> None:
        record = whole.feature_level
        highest = SUPPORTED_FEATURES.get(record.name, 0)
        if record.level > highest:
            # The version that wrote this may write records that this version cannot read.
            raise UnsupportedVersionError(
                f"the cluster is at level {record.level} of {record.name}, which needs Ottla "
                f"{record.needs_version or 'of a newer version'} or later, but this version "
                f"supports up to level {highest}; start this broker with that version. Its data "
                "was not changed"
            )
        if self._features.get(METADATA_FEATURE, FIRST_LEVEL) < DELETED_TOPICS <= record.level:
            self._deleted_topics = DeletedTopics()  # from now on, all replicas have the same
        self._features = {**self._features, record.name: record.level}

    # --- Copies, made when first needed ---

    def _broker(self, number: int, broker_epoch: int | None = None) -> BrokerImage:
        """Return the broker that a record is about, with the epoch that it names."""
        brokers = self._image.brokers if self._brokers is None else self._brokers
        broker = brokers.get(BrokerId(number))
        assert broker is not None, number
        assert broker_epoch in (None, broker.broker_epoch), (broker_epoch, broker)
        return broker

    def _writable_brokers(self) -> dict[BrokerId, BrokerImage]:
        if self._brokers is None:
            self._brokers = dict(self._image.brokers)
        return self._brokers

    def _draft(self, content: bytes) -> _TopicDraft:
        topic_id = topic_id_in(content)
        draft = self._drafts.get(topic_id)
        if draft is None:
            assert topic_id not in self._deleted, topic_id
            assert topic_id in self._image.topic_names, topic_id
            topic = self._image.topics[self._image.topic_names[topic_id]]
            draft = _TopicDraft(
                topic.name, list(topic.partitions), dict(topic.configs), topic.growths
            )
            self._drafts[topic_id] = draft
        return draft

    def _name_is_free(self, name: str) -> bool:
        if name in self._created:
            return False
        return name not in self._image.topics or name in self._deleted.values()

    def _topics(self) -> tuple[Mapping[str, TopicImage], Mapping[TopicId, str]]:
        topics: dict[str, TopicImage | None] = {}
        topic_names: dict[TopicId, str | None] = {}
        for topic_id, name in self._deleted.items():
            # A topic that was created by this same batch is in neither.
            if topic_id in self._image.topic_names:
                topics[name] = topic_names[topic_id] = None
        for topic_id, draft in self._drafts.items():
            if topic_id not in self._image.topic_names:
                topic_names[topic_id] = draft.name
            topics[draft.name] = TopicImage(
                topic_id=topic_id,
                name=draft.name,
                partitions=tuple(draft.partitions),
                configs=draft.configs,
                growths=draft.growths,
            )
        return (
            with_changes(self._image.topics, topics),
            with_changes(self._image.topic_names, topic_names),
        )

    _REPLAY_BY_KIND: Final[Mapping[str, Callable[[Replay, pb.MetadataRecord], None]]] = {
        "cluster_created": _cluster_created,
        "controller_elected": _controller_elected,
        "voter_admitted": _voter_admitted,
        "voters_changed": _voters_changed,
        "broker_registered": _broker_registered,
        "broker_fencing_changed": _broker_fencing_changed,
        "broker_shutting_down": _broker_shutting_down,
        "broker_demotion_changed": _broker_demotion_changed,
        "broker_draining_changed": _broker_draining_changed,
        "move_goal_changed": _move_goal_changed,
        "broker_unregistered": _broker_unregistered,
        "data_protection_changed": _data_protection_changed,
        "server_plan_recorded": _server_plan_recorded,
        "erasure_recorded": _erasure_recorded,
        "copy_reported": _copy_reported,
        "copy_forgotten": _copy_forgotten,
        "broker_config_changed": _broker_config_changed,
        "client_quota_changed": _client_quota_changed,
        "group_config_changed": _group_config_changed,
        "acl_changed": _acl_changed,
        "scram_credential_changed": _scram_credential_changed,
        "topic_created": _topic_created,
        "topic_grown": _topic_grown,
        "partition_changed": _partition_changed,
        "topic_config_changed": _topic_config_changed,
        "topic_deleted": _topic_deleted,
        "archive_changed": _archive_changed,
        "cluster_archive_changed": _cluster_archive_changed,
        "producer_ids_allocated": _producer_ids_allocated,
        "feature_level": _feature_level,
    }


def replay(
    state: MetadataState, records: Sequence[pb.MetadataRecord], *, metadata_offset: MetadataOffset
) -> MetadataState:
    """Return the state after one batch of records, at ``metadata_offset`` of the log."""
    replaying = Replay(state)
    for record in records:
        replaying.record(record)
    return replaying.state(metadata_offset=metadata_offset, version=state.version + 1)


def _check_partition(partition: PartitionImage) -> None:
    replicas = set(partition.replicas)
    assert replicas, partition
    assert len(replicas) == len(partition.replicas), partition
    in_sync, eligible = set(partition.in_sync_replicas), set(partition.eligible_leader_replicas)
    assert in_sync | eligible <= replicas, partition
    assert not in_sync & eligible, partition
    assert partition.leader == NO_BROKER or partition.leader in in_sync, partition
    adding, removing = set(partition.adding_replicas), set(partition.removing_replicas)
    assert adding | removing <= replicas, partition
    assert not adding & removing, partition
