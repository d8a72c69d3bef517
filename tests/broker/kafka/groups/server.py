"""The requests of groups in front of a service that answers as the test says, through the wire."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, cast
from uuid import UUID

from ottla.broker.kafka.apis import group_handlers
from ottla.broker.kafka.handling import Connection, RequestContext
from ottla.cluster.api.lists import Listed
from ottla.common.config.addresses import Address
from ottla.common.wire.codec import read_message, read_request, write_message
from ottla.common.wire.schema import Message
from ottla.coordinator.requests import GroupListing, GroupRequest, ListGroups
from ottla.model.errors import GroupIdNotFoundError, OttlaError
from ottla.model.ids import BrokerId, TopicId
from ottla.model.image import BrokerImage, ClusterImage, TopicImage
from tests.broker.kafka.transactions.scripted import ScriptedTransactions
from tests.cluster.world import broker, partition

WEB_ID = TopicId(UUID(int=7))
UNKNOWN_ID = UUID(int=8)


class ScriptedGroups:
    """Answers each kind of request with what the test has set."""

    def __init__(self) -> None:
        self.requested: list[GroupRequest[Any] | ListGroups] = []
        self.answers: dict[type, object] = {}
        self.listed: Sequence[GroupListing] | OttlaError = ()
        self.coordinator: BrokerId | OttlaError = BrokerId(1)

    async def coordinator_of(self, group_id: str) -> BrokerId:
        del group_id
        return _given(self.coordinator)

    async def submit[T](self, request: GroupRequest[T]) -> T:
        self.requested.append(request)
        nothing = GroupIdNotFoundError(f"no group {request.group_id}")
        return cast("T", _given(self.answers.get(type(request), nothing)))

    async def wait_for_updates(self, group_id: str, member_id: str, *, timeout_ms: int) -> bool:
        raise AssertionError(f"no client of Kafka waits: {group_id} {member_id} {timeout_ms}")

    async def list_groups(self, which: ListGroups) -> Listed[GroupListing]:
        self.requested.append(which)
        return Listed(_given(self.listed))


def _given[T](answer: T | OttlaError) -> T:
    if isinstance(answer, OttlaError):
        raise answer
    return answer


class OneTopic:
    """A cluster of two brokers, the second of them fenced, and the topic ``web``."""

    def __init__(self) -> None:
        topic = TopicImage(topic_id=WEB_ID, name="web", partitions=(partition(),), configs={})
        self.image = ClusterImage(
            cluster_id="c" * 22,
            brokers={
                BrokerId(1): broker(BrokerId(1)),
                BrokerId(2): broker(BrokerId(2), fenced=True),
            },
            topics={"web": topic},
            topic_names={WEB_ID: "web"},
        )


@dataclass
class GroupServer:
    """What clients ask."""

    groups: ScriptedGroups = field(default_factory=ScriptedGroups)
    transactions: ScriptedTransactions = field(default_factory=ScriptedTransactions)
    cluster: OneTopic = field(default_factory=OneTopic)
    client: Address = Address("127.0.0.1", 50_000)  # noqa: RUF009 -- it never changes
    left_out: list[float] = field(default_factory=list)
    """Of every partition, if the broker knows it."""

    async def ask(self, version: int, request: Message) -> Any:
        """Send a request through the codec of its version, and the response back through it."""
        key, kind = request.API_KEY, type(request)
        frame = write_message(request, version)
        arrived = read_request(key, version, memoryview(frame), 0)
        assert isinstance(arrived, kind)
        handlers = group_handlers(
            self.groups,
            self.transactions,
            self.cluster,
            self._address_of,
        )
        (handler,) = [one.handler for one in handlers if one.api_key == key]
        response = await cast("Any", handler(self._context(version), arrived))
        return read_message(type(response), version, write_message(response, version))

    async def handle(self, version: int, request: Message) -> Any:
        """The same without the codec, for what a codec leaves out."""
        handlers = group_handlers(self.groups, self.transactions, self.cluster, self._address_of)
        (handler,) = [one.handler for one in handlers if one.api_key == request.API_KEY]
        return await cast("Any", handler(self._context(version), request))

    def requested(self) -> Any:
        """Return the one request that the service got."""
        (only,) = self.groups.requested
        return only

    def _context(self, version: int) -> RequestContext:
        return RequestContext(
            api_version=version,
            client_id="client",
            connection=Connection(
                listener="PLAINTEXT",
                client=self.client,
                local=Address("127.0.0.1", 9092),
                principal="User:ANONYMOUS",
                number=1,
            ),
            leave_out=self.left_out.append,
        )

    def _address_of(self, requested: BrokerImage, connection: Connection) -> Address | None:
        assert connection.listener == "PLAINTEXT"
        return Address("kafka.example", 9092 + requested.broker_id)
