"""Serves the followers of the partitions that this broker leads.

Each follower has one stream for all partitions that it replicates from this broker
(:mod:`ottla.cluster.replicas.replication.follower_stream`).

A follower must match the metadata log: a broker of this cluster with its current broker epoch
(KIP-380), because it may have lost what it acknowledged in an earlier epoch. A broker that opens a
second stream has abandoned the first, including anything still in flight on it.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from functools import partial
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.partitions.full_followers import FullFollowers
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.replication.confirmations import Confirmations
from ottla.cluster.replicas.replication.follow_call import FollowCall
from ottla.cluster.replicas.replication.follow_messages import decode_request
from ottla.cluster.replicas.replication.follower_stream import FollowerStream
from ottla.cluster.replicas.replication.throttle import ByteRate
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.runtime.clock import Clock
from ottla.model.errors import (
    BrokerNotAvailableError,
    InconsistentClusterIdError,
    InvalidRequestError,
    NotLeaderOrFollowerError,
    OttlaError,
    RequestTimedOutError,
    StaleBrokerEpochError,
    UnknownTopicIdError,
)
from ottla.model.ids import BrokerEpoch, BrokerId, LeaderEpoch, TopicId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.replication.leader import IsrMember
from ottla.v1.replication_pb2 import FollowerIdentity

IDENTITY_WAIT_MS: Final = 1_000
"""How long to wait for the metadata of a broker that has just registered. After that, the broker
must retry.
"""


class FollowerStreams:
    """The streams of all followers. Used on one event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        find: Callable[[TopicId, int], Partition | None],
        metadata: MetadataCache,
        clock: Clock,
        readers: Executor,
        rounds: Rounds,
        catch_up_rate: Callable[[], int | None] = lambda: None,
        identity_wait_ms: int = IDENTITY_WAIT_MS,
        full_followers: FullFollowers | None = None,
    ) -> None:
        """Serve the partitions that ``find`` returns: the replica manager's `by_topic_id`.

        ``readers`` are the threads for reads from the disk. ``catch_up_rate`` returns the bytes per
        second for all followers that are catching up, or ``None`` for no limit.
        """
        self._broker_id = broker_id
        self._find = find
        self._full_followers = full_followers or FullFollowers()
        self._metadata = metadata
        self._clock = clock
        self._readers = readers
        self._rounds = rounds
        self._identity_wait_ms = identity_wait_ms
        self._wanted_rate = catch_up_rate
        self._catch_up_rate = ByteRate()
        self._streams: dict[BrokerId, FollowerStream] = {}
        self.confirmations: Final = Confirmations(self._streams)
        self._closed = False
        metadata.subscribe(self._image_published)

    def __repr__(self) -> str:
        return f"<FollowerStreams {list(self._streams.values())}>"

    # --- Shutdown and metadata ---

    def close(self) -> None:
        """End all streams and reject new ones, because the broker stops."""
        self._closed = True
        for stream in self._streams.values():
            stream.end(self._stopping())

    def _image_published(self, image: ClusterImage) -> None:
        self._catch_up_rate.limit(self._wanted_rate(), asyncio.get_running_loop().time())
        for stream in list(self._streams.values()):
            broker = image.brokers.get(stream.follower.broker_id)
            if broker is None or broker.broker_epoch > stream.follower.broker_epoch:
                stream.end(
                    StaleBrokerEpochError(
                        f"broker {stream.follower.broker_id} was unregistered, or has registered "
                        "again since it connected with broker epoch "
                        f"{stream.follower.broker_epoch}"
                    )
                )
            else:
                stream.image_published()
        self.confirmations.review()

    # --- Serving ---

    async def serve(self, call: FollowCall, *, check_caller: CheckCaller) -> None:
        """Serve one follower until it ends its side.

        ``check_caller`` raises :exc:`ClusterAuthorizationError` unless the caller may speak for a
        broker.

        Raises:
            InvalidRequestError: the messages make no sense.
            ClusterAuthorizationError: the caller is not the broker that it claims to be.
            InconsistentClusterIdError: it is one of another cluster.
            StaleBrokerEpochError: it has registered again since.
            BrokerNotAvailableError: this broker does not know the caller yet, or stops, or the
                caller has opened another stream.
        """
        if (message := await call.receive()) is None:
            return
        first = decode_request(message)
        if not first.HasField("identity"):
            raise InvalidRequestError(
                "the first message does not identify the follower; set its identity"
            )
        follower = await self._admit(first.identity, check_caller)
        if self._closed:
            raise self._stopping()
        former = self._streams.get(follower.broker_id)
        if former is not None:
            former.end(
                BrokerNotAvailableError(f"broker {follower.broker_id} has opened another stream")
            )
        stream = FollowerStream(
            follower,
            call,
            find=self._hosted,
            is_ahead=self._is_ahead,
            clock=self._clock,
            readers=self._readers,
            catch_up_rate=self._catch_up_rate,
            rounds=self._rounds,
            confirmed=self.confirmations.review,
            space_reported=partial(self._full_followers.report, follower.broker_id),
        )
        self._full_followers.report(follower.broker_id, 0)
        self._streams[follower.broker_id] = stream
        try:
            await stream.run(first)
        finally:
            if self._streams.get(follower.broker_id) is stream:
                del self._streams[follower.broker_id]
                self._full_followers.report(follower.broker_id, 0)

    async def _admit(self, identity: FollowerIdentity, check_caller: CheckCaller) -> IsrMember:
        member = IsrMember(BrokerId(identity.broker_id), BrokerEpoch(identity.broker_epoch))
        check_caller(member.broker_id)
        self._check_cluster(identity, self._metadata.image)
        try:
            image = await self._metadata.wait_for(
                lambda image: bool(image.cluster_id) and _knows(image, member),
                timeout_ms=self._identity_wait_ms,
                what=f"the metadata of broker {member.broker_id} with epoch {member.broker_epoch}",
            )
        except RequestTimedOutError as error:
            raise BrokerNotAvailableError(f"{error}; retry") from error
        self._check_cluster(identity, image)
        present = image.brokers[member.broker_id].broker_epoch
        if present > member.broker_epoch:
            raise StaleBrokerEpochError(
                f"broker {member.broker_id} connected with broker epoch {member.broker_epoch}, but "
                f"has since registered again with epoch {present}"
            )
        return member

    def _check_cluster(self, identity: FollowerIdentity, image: ClusterImage) -> None:
        if image.cluster_id and identity.cluster_id != image.cluster_id:
            raise InconsistentClusterIdError(
                f"broker {identity.broker_id} belongs to cluster {identity.cluster_id!r} and "
                f"broker {self._broker_id} to {image.cluster_id!r}; check the addresses of the "
                "voters"
            )

    def _stopping(self) -> OttlaError:
        return BrokerNotAvailableError(
            f"broker {self._broker_id} is stopping; follow the next leader"
        )

    # --- For the streams ---

    def _hosted(self, topic_id: TopicId, number: int) -> Partition:
        partition = self._find(topic_id, number)
        if partition is not None:
            return partition
        if topic_id not in self._metadata.image.topic_names:
            raise UnknownTopicIdError(f"broker {self._broker_id} has no topic with id {topic_id}")
        raise NotLeaderOrFollowerError(
            f"broker {self._broker_id} does not serve partition {number} of topic "
            f"{self._metadata.image.topic_names[topic_id]!r}"
        )

    def _is_ahead(self, topic_id: TopicId, number: int, leader_epoch: LeaderEpoch) -> bool:
        image = self._metadata.image
        name = image.topic_names.get(topic_id)
        if name is None:
            return True
        known = image.partition(TopicPartition(name, number))
        return known is None or known.leader_epoch < leader_epoch


CheckCaller = Callable[[BrokerId], None]


def _knows(image: ClusterImage, member: IsrMember) -> bool:
    broker = image.brokers.get(member.broker_id)
    return broker is not None and broker.broker_epoch >= member.broker_epoch
