"""A leader with its follower streams, and followers that the test moves by hand."""

import asyncio
from collections.abc import Callable
from typing import NamedTuple, cast
from uuid import UUID

from msgspec.structs import asdict

from ottla.cluster.replicas.partitions.sent import Sent
from ottla.cluster.replicas.replication.follow_messages import decode, probe_of
from ottla.cluster.replicas.replication.follower_streams import FollowerStreams
from ottla.cluster.replicas.rounds.messages import decode_round, is_round
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.cluster.replicas.rounds.sent import SentRounds
from ottla.common.record.batch import split_batches
from ottla.model.errors import OttlaError, error_for
from ottla.model.ids import BrokerId, TopicId
from ottla.model.image import TopicImage
from ottla.storage.journal.entries import parts_in
from ottla.v1.replication_pb2 import (
    FollowAcknowledgement,
    FollowedPartition,
    FollowerIdentity,
    FollowPartition,
    FollowRequest,
    FollowResponse,
)
from tests.cluster.replicas.replication.calls import End
from tests.cluster.world import ME, OTHER, World, broker, partition, until
from tests.support.batches import batch

THIRD = BrokerId(3)
CLUSTER_ID = "c" * 22
CREDIT_BYTES = 1 << 20
ORDERS = TopicId(UUID(int=77))


class OptionalRounds:
    """Leaves followers out of the rounds until they are on, so that the send queue gets all."""

    def __init__(self, rounds: Rounds) -> None:
        self.are_on = False
        self._rounds = rounds
        self.acknowledge, self.remove_follower = rounds.acknowledge, rounds.remove_follower

    def add_follower(self, sent: SentRounds) -> None:
        if self.are_on:
            self._rounds.add_follower(sent)


class Leading(World):
    """A world in which this broker leads ``orders``, which brokers 2 and 3 copy."""

    async def start(self, *, identity_wait_ms: int = 60_000) -> None:
        await super().start()
        self.sending_rate: int | None = None
        """Bytes a second, from the next image on."""
        self.sent_rounds = OptionalRounds(self.rounds)
        self.streams = FollowerStreams(
            broker_id=ME,
            find=self.replicas.by_topic_id,
            rounds=cast("Rounds", self.sent_rounds),
            metadata=self.metadata,
            clock=self.clock,
            readers=self.readers,
            catch_up_rate=lambda: self.sending_rate,
            identity_wait_ms=identity_wait_ms,
        )
        self.followers: list[Follower] = []
        await self.publish(brokers={id_: broker(id_) for id_ in (ME, OTHER, THIRD)})
        await self.put_orders()

    async def put_orders(self, *, partitions: int = 3, **configs: str) -> None:
        """Create the topic ``orders``."""
        part = partition((ME, OTHER, THIRD))
        configs = {key.replace("_", "."): value for key, value in configs.items()}
        await self.put_topic(
            TopicImage(
                topic_id=ORDERS, name="orders", partitions=(part,) * partitions, configs=configs
            )
        )

    async def stop(self) -> None:
        for follower in self.followers:
            await follower.leave()
        await super().stop()

    def follower(self, broker_id: int = OTHER, **identity: object) -> Follower:
        """Open a stream, with an identity that is right unless the test says otherwise."""
        follower = Follower(self.streams, BrokerId(broker_id), identity)
        self.followers.append(follower)
        return follower


def unpacked(response: bytes) -> FollowResponse:
    """Return a response with one message per partition, which is easier to inspect."""
    if probe := probe_of(response):
        return FollowResponse(probe=probe)
    return FollowResponse(
        partitions=[
            FollowedPartition(**asdict(each) | {"records": bytes(each.records)})
            if isinstance(each, Sent)
            else each
            for each in decode(response)
        ]
    )


class Round(NamedTuple):
    body: bytes

    @property
    def offsets(self) -> list[tuple[int, int]]:
        return [(part.base_offset, part.end_offset) for part in parts_in(memoryview(self.body))]


class Follower:
    """The other side of a stream. It says what the test says, and notes what it is sent."""

    def __init__(
        self,
        streams: FollowerStreams,
        broker_id: BrokerId,
        identity: dict[str, object],
    ) -> None:
        self.messages: list[FollowResponse] = []
        self.rounds: list[Round] = []
        self.refused_as: Callable[[BrokerId], None] = lambda _: None
        self._leader = End(self._hear)
        self.reads = self._leader.sent
        described = {"cluster_id": CLUSTER_ID, "broker_id": broker_id, "broker_epoch": 1} | identity
        self.say(
            identity=FollowerIdentity(**described),  # type: ignore[arg-type]
            credit_bytes=CREDIT_BYTES,
        )
        self.call = asyncio.create_task(streams.serve(self._leader, check_caller=self._check))

    def _check(self, claimed: BrokerId) -> None:
        self.refused_as(claimed)

    def _hear(self, response: bytes) -> None:
        if is_round(response):
            self.rounds.append(Round(bytes(decode_round(response)[2])))
        else:
            self.messages.append(unpacked(response))

    # --- What it says ---

    def say(self, **fields: object) -> None:
        self._leader.arrive(FollowRequest(**fields).SerializeToString())

    def begin(self, *numbers: int, **fields: object) -> None:
        """Begin to copy these partitions of ``orders``, whose handles are their numbers."""
        self.say(
            begin=[
                FollowPartition(
                    **{  # type: ignore[arg-type]
                        "handle": number,
                        "generation": 1,
                        "topic_id": ORDERS.bytes,
                        "partition": number,
                        "leader_epoch": 0,
                        "fetch_offset": 0,
                        "last_fetched_epoch": -1,
                        "durable_end_offset": 0,
                        **fields,
                    }
                )
                for number in numbers
            ]
        )

    def acknowledge(self, end_offset: int, *, handle: int = 0, generation: int = 1) -> None:
        self.say(
            acknowledgements=[
                FollowAcknowledgement(handle=handle, generation=generation, end_offset=end_offset)
            ]
        )

    async def leave(self) -> None:
        """End the call, whatever came of it."""
        self._leader.arrive(None)
        await asyncio.wait([self.call])

    # --- What it receives

    @property
    def entries(self) -> list[FollowedPartition]:
        return [entry for message in self.messages for entry in message.partitions]

    def of(self, handle: int = 0) -> list[FollowedPartition]:
        return [entry for entry in self.entries if entry.handle == handle]

    def end_offset(self, handle: int = 0) -> int:
        """Up to where it was sent records."""
        ends = [
            split_batches(entry.records)[-1].header.next_offset
            for entry in self.of(handle)
            if entry.records
        ]
        return max(ends, default=0)

    def high_watermark(self, handle: int = 0) -> int:
        return max((entry.high_watermark for entry in self.of(handle)), default=-1)

    async def heard(self, condition: Callable[[], object]) -> None:
        """Wait until it has received what the test wants; a call that ended shows why."""
        await until(lambda: condition() or self.call.done())
        if not condition():
            self.call.result()
            raise AssertionError(f"the call ended after {self.entries}")

    async def has(self, end_offset: int, handle: int = 0) -> None:
        await self.heard(lambda: self.end_offset(handle) >= end_offset)

    async def refused(self, handle: int = 0) -> OttlaError:
        """Wait for an answer that ends a copy."""
        await self.heard(lambda: any(entry.HasField("error") for entry in self.of(handle)))
        (error,) = (entry.error for entry in self.of(handle) if entry.HasField("error"))
        return error_for(error.code, error.message)

    async def ended(self) -> OttlaError:
        """Wait for the end of the call, which is an error."""
        await asyncio.wait([self.call])
        error = self.call.exception()
        assert isinstance(error, OttlaError), error
        return error


async def turns() -> None:
    """Let all tasks do what they can do now."""
    for _ in range(20):
        await asyncio.sleep(0)


def append(leading: Leading, *values: bytes, number: int = 0) -> None:
    leading.begin(("orders", number, batch(*values)), acks=1)
