"""The partitions of a ``Fetch``, translated from Kafka's messages to the service's values.

The service knows topics by name, and requests from version 13 on name them by id. A session keeps
its translation, and its session of the service, until an id changes its meaning or the reader
changes an option that applies to all partitions.
"""

from collections.abc import Collection, Container, Mapping, Sequence
from typing import Final, NamedTuple
from uuid import UUID

from ottla.cluster.api.services import FetchService, PartitionToFetch
from ottla.common.wire.messages.fetch import FetchPartition, FetchRequest
from ottla.model.ids import LeaderEpoch, Offset, TopicId, TopicPartition
from ottla.model.image import ClusterImage

FOLLOWERS_FROM: Final = 11
"""From this version on, a consumer can be redirected to a follower in its rack, and handles a
follower's errors (KIP-392)."""
_READ_COMMITTED: Final = 1

type TopicKey = str | UUID
"""A topic's name, or its id from version 13 on."""
type Named = Sequence[tuple[TopicKey, Collection[FetchPartition]]]
type Forgotten = Sequence[tuple[TopicKey, Sequence[int]]]


class ReadOptions(NamedTuple):
    """The fields of a request that apply to all its partitions."""

    read_committed: bool
    from_follower: bool
    rack: str

    @classmethod
    def of(cls, request: FetchRequest, version: int) -> ReadOptions:
        """Return the options of a request."""
        from_follower = version >= FOLLOWERS_FROM
        rack = request.rack_id if from_follower else ""
        return cls(request.isolation_level == _READ_COMMITTED, from_follower, rack)


def replica_id_of(request: FetchRequest) -> int:
    """Return the broker that sent a request; negative for a consumer."""
    return request.replica_id if request.replica_state is None else request.replica_state.replica_id


def name_of(key: TopicKey, image: ClusterImage) -> str | None:
    """Return the name of a topic; ``None`` for an unknown id."""
    return _name_in(image.topic_names, key)


def _name_in(topic_names: Mapping[TopicId, str], key: TopicKey) -> str | None:
    return topic_names.get(TopicId(key)) if isinstance(key, UUID) else key


class Translation:
    """The topics of one request or one session."""

    __slots__ = ("_topic_names", "keys", "names", "options", "unknown")

    def __init__(self, options: ReadOptions, image: ClusterImage) -> None:
        self.options = options
        self._topic_names = image.topic_names
        """Not the whole image, because an abandoned session stays until it is evicted."""
        self.names: dict[TopicKey, str | None] = {}
        """In the order of the request."""
        self.keys: dict[str, TopicKey] = {}
        """The reverse of :attr:`names`."""
        self.unknown: dict[TopicKey, dict[int, None]] = {}
        """The partitions of topics whose ids are unknown; the service is not asked for them."""

    def advance(self, image: ClusterImage) -> bool:
        """Switch to ``image`` and return true, unless it changes the name of a topic id."""
        if image.topic_names is not self._topic_names and any(
            name_of(key, image) != name for key, name in self.names.items()
        ):
            return False
        self._topic_names = image.topic_names
        return True

    def add(self, named: Named) -> list[PartitionToFetch]:
        """Translate partitions; if one is listed twice, its last entry counts."""
        wanted: dict[TopicPartition, PartitionToFetch] = {}
        for given, partitions in named:
            if not partitions:
                continue
            name = self.names[given] = _name_in(self._topic_names, given)
            if name is None:
                numbers = self.unknown.setdefault(given, {})
                numbers.update({each.partition: None for each in partitions})
                continue
            key = self.keys.setdefault(name, given)  # always one object, which compares quickly
            for each in partitions:
                translated = self.to_fetch(name, key, each)
                wanted[translated.topic_partition] = translated
        return list(wanted.values())

    def to_fetch(self, name: str, key: TopicKey, partition: FetchPartition) -> PartitionToFetch:
        """Translate one partition of a topic that was added before."""
        read_committed, from_follower, rack = self.options
        epoch, last_epoch = partition.current_leader_epoch, partition.last_fetched_epoch
        return PartitionToFetch(
            TopicPartition(name, partition.partition),
            Offset(partition.fetch_offset),
            partition.partition_max_bytes if partition.partition_max_bytes > 0 else 1,
            None if epoch < 0 else LeaderEpoch(epoch),
            from_follower,
            rack,
            goes_to_preferred=True,
            read_committed=read_committed,
            last_fetched_epoch=None if last_epoch < 0 else LeaderEpoch(last_epoch),
            topic_id=TopicId(key) if type(key) is UUID else None,
        )

    def forget(self, forgotten: Forgotten, remaining: Container[TopicKey]) -> list[TopicPartition]:
        """Translate partitions that leave a session, which keeps the topics ``remaining``."""
        gone: list[TopicPartition] = []
        for key, numbers in forgotten:
            if (name := self.names.get(key)) is not None:
                gone += [TopicPartition(name, number) for number in numbers]
            elif key in self.unknown:
                for number in numbers:
                    self.unknown[key].pop(number, None)
        for key, _ in forgotten:
            if key not in remaining:
                self.unknown.pop(key, None)
                if (name := self.names.pop(key, None)) is not None:
                    del self.keys[name]
        return gone


class SessionReader:
    """The fetch service's session that serves one Kafka fetch session."""

    __slots__ = ("session", "translation")

    def __init__(
        self, service: FetchService, partitions: Named, options: ReadOptions, image: ClusterImage
    ) -> None:
        self.translation = Translation(options, image)
        self.session = service.open_session()
        self.session.update(self.translation.add(partitions))

    def is_current(self, options: ReadOptions, image: ClusterImage) -> bool:
        """Whether the partitions were translated as they would be now."""
        return options == self.translation.options and self.translation.advance(image)

    def update(self, named: Named, forgotten: Forgotten, remaining: Container[TopicKey]) -> None:
        """Apply an incremental request, after which the session has the topics ``remaining``."""
        translation = self.translation
        self.session.update(translation.add(named), translation.forget(forgotten, remaining))
