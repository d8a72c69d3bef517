"""Two brokers, each on its own simulated disk, that copy partitions from each other.

The test plays the metadata log for both. Between the follower's link and the leader's streams there
is no network but a pair of queues, which the test can cut.
"""

import asyncio
from uuid import UUID

from ottla.cluster.replicas.partitions.follower import PartitionFetcher
from ottla.cluster.replicas.replication.follower_streams import FollowerStreams
from ottla.cluster.replicas.replication.replica_fetcher import ReplicaFetcher
from ottla.common.config.addresses import Address
from ottla.model.errors import BrokerNotAvailableError, OttlaError
from ottla.model.ids import BrokerId, LeaderEpoch, MetadataOffset, Offset, PartitionEpoch, TopicId
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.replacing import replace
from ottla.v1.replication_pb2 import FollowRequest
from tests.cluster.replicas.replication.calls import End
from tests.cluster.world import ME, OTHER, SlowDisk, World, broker, partition, until

ORDERS = TopicId(UUID(int=77))


class Pipe(End):
    """A follower's end of a call, whose other end the streams of a leader serve."""

    def __init__(self, streams: FollowerStreams) -> None:
        self._far_end = End(self._hear)
        super().__init__(self._far_end.arrive)
        self.requests: list[FollowRequest] = []
        """What was asked, in order."""
        self.delivers = self.sent
        """Requests reach the leader only while it is set."""
        self.serving = asyncio.create_task(self._serve(streams))

    async def _serve(self, streams: FollowerStreams) -> None:
        reason: OttlaError = BrokerNotAvailableError("the far end closed the call")
        try:
            await streams.serve(self._far_end, check_caller=lambda _: None)
        except OttlaError as error:
            reason = error
        finally:
            self._far_end.send(reason)

    def _hear(self, response: bytes) -> None:
        self.arrive(response)

    def send(self, message: bytes) -> None:
        if not self.serving.done():
            self.requests.append(FollowRequest.FromString(message))
            super().send(message)

    async def writable(self) -> None:
        """Requests that are held back are on their way."""

    def cancel(self) -> None:
        self.serving.cancel()
        self.arrive(BrokerNotAvailableError("the call was cut"))


class CopyingWorld(World):
    """One of two brokers."""

    def __init__(self, broker_id: BrokerId, *, disk: SlowDisk | None = None) -> None:
        super().__init__(disk=disk, broker_id=broker_id)
        self.streams = FollowerStreams(
            broker_id=broker_id,
            find=self.replicas.by_topic_id,
            rounds=self.rounds,
            metadata=self.metadata,
            clock=self.clock,
            readers=self.readers,
            identity_wait_ms=20,
            full_followers=self.replicas.full_followers,
        )
        self.remote: CopyingWorld | None = None
        self.catch_up_rate: int | None = None
        """Bytes a second."""
        self.pipes: list[Pipe] = []
        self.connected = asyncio.Event()
        self.connected.set()
        self._fetching: asyncio.Task[None] | None = None

    def make_fetcher(self) -> PartitionFetcher:
        self.fetcher = ReplicaFetcher(
            broker_id=self.broker_id,
            incarnation_id=bytes(16),
            metadata=self.metadata,
            dial=self._dial,
            address_of=lambda image: Address(image.host, image.grpc_port),
            logs=self.logs,
            directory=self.directory,
            rounds=self.rounds,
            clock=self.clock,
            log_thread=self.log_thread,
            lag_time_max_ms=30_000,
            catch_up_rate=lambda: self.catch_up_rate,
        )
        return self.fetcher

    async def _dial(self, address: Address, replication_port: int | None, status) -> Pipe:
        del address, replication_port, status  # there is only one
        await self.connected.wait()
        assert self.remote is not None
        pipe = Pipe(self.remote.streams)
        self.pipes.append(pipe)
        return pipe

    async def start(self) -> None:
        self._fetching = asyncio.create_task(self.fetcher.run())
        await super().start()

    @property
    def is_running(self) -> bool:
        return self._fetching is not None and not self._fetching.done()

    async def stop(self) -> None:
        assert self._fetching is not None
        self._fetching.cancel()
        await asyncio.wait([self._fetching])
        for pipe in self.pipes:
            await asyncio.wait([pipe.serving])
        await super().stop()
        if not self._fetching.cancelled():
            self._fetching.result()

    async def disconnect(self) -> None:
        """Break the call to the other broker, and let there be no other."""
        await until(lambda: self.pipes)
        self.connected.clear()
        self.pipes[-1].cancel()
        await until(self.pipes[-1].serving.done)

    async def take(self, image: ClusterImage) -> None:
        """Carry an image out."""
        self.image = image
        await self.publish()


class Pair:
    """Broker 1, which leads ``orders`` at first, and broker 2, which copies it."""

    def __init__(self) -> None:
        self.one = CopyingWorld(ME)
        self.two = CopyingWorld(OTHER)
        self.one.remote, self.two.remote = self.two, self.one
        self.image = replace(self.one.image, brokers={id_: broker(id_) for id_ in (ME, OTHER)})

    async def start(self) -> None:
        for world in (self.one, self.two):
            world.image = self.image
            await world.start()

    async def stop(self) -> None:
        for world in (self.two, self.one):
            await world.stop()

    # --- The metadata log, played by the test ---

    async def put_orders(
        self,
        *,
        partitions: int = 1,
        part: PartitionImage | None = None,
        to: tuple[CopyingWorld, ...] = (),
        **configs: str,
    ) -> None:
        """Create the topic ``orders``."""
        configs = {key.replace("_", "."): value for key, value in configs.items()}
        topic = TopicImage(
            topic_id=ORDERS,
            name="orders",
            partitions=(part or partition((ME, OTHER)),) * partitions,
            configs=configs,
        )
        await self.put(topics={"orders": topic}, topic_names={ORDERS: "orders"}, to=to)

    async def change(self, *, to: tuple[CopyingWorld, ...] = (), **changes: object) -> None:
        """Change ``orders-0``; its leader epoch rises with another leader, or if none is given."""
        topic = self.image.topics["orders"]
        before = topic.partitions[0]
        after = replace(
            before,
            partition_epoch=PartitionEpoch(before.partition_epoch + 1),
            **changes,  # type: ignore[arg-type]
        )
        if after.leader != before.leader:
            after = replace(after, leader_epoch=LeaderEpoch(before.leader_epoch + 1))
        topic = replace(topic, partitions=(after, *topic.partitions[1:]))
        await self.put(topics={"orders": topic}, to=to)

    async def put(self, *, to: tuple[CopyingWorld, ...] = (), **changes: object) -> None:
        """Let both brokers, or those in ``to``, carry out another image."""
        self.image = replace(
            self.image,
            metadata_offset=MetadataOffset(self.image.metadata_offset + 10),
            **changes,  # type: ignore[arg-type]
        )
        for world in to or (self.one, self.two):
            await world.take(self.image)

    async def register(self, broker_image: BrokerImage) -> None:
        """Register a broker again."""
        await self.put(brokers={**self.image.brokers, broker_image.broker_id: broker_image})

    # --- Waiting ---

    async def copied(self, number: int = 0) -> None:
        """Wait until both logs have the same end, and both know all of it to be committed."""
        one, two = (world.partition("orders", number) for world in (self.one, self.two))
        await until(
            lambda: (
                one.log.log_end_offset == two.log.log_end_offset
                and one.high_watermark == two.high_watermark == one.log.log_end_offset
            )
        )

    def records(self, world: CopyingWorld, number: int = 0) -> bytes:
        """Everything in a log."""
        log = world.partition("orders", number).log
        if log.log_start_offset == log.log_end_offset:
            return b""
        read = log.read(
            Offset(log.log_start_offset), max_bytes=1 << 20, end_offset=log.log_end_offset
        )
        assert read is not None
        return bytes(read.records)
