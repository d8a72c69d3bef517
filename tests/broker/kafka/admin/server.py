"""The metadata and administration APIs in front of a controller, asked without a socket."""

from collections.abc import Awaitable
from concurrent.futures import Executor
from typing import cast

from ottla.broker.kafka.apis import admin_apis, metadata_apis
from ottla.broker.kafka.handling import Connection, RequestContext, ServedApi
from ottla.cluster.api.admin import DescribedQuorum, MetadataPosition
from ottla.cluster.api.services import Services
from ottla.cluster.serving.access.service import BrokerAccessService
from ottla.cluster.serving.services.administration import BrokerAdministrationService
from ottla.cluster.serving.services.cluster import BrokerClusterService
from ottla.cluster.serving.services.configs import BrokerConfigsService
from ottla.cluster.serving.services.topics import BrokerTopicsService
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.wire.codec import read_request, read_response, write_message
from ottla.common.wire.messages.create_topics import (
    CreatableTopic,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from ottla.common.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
)
from ottla.common.wire.schema import Message
from ottla.model.administration import QuorumNode
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.model.image import BrokerImage, BrokerListener, ClusterImage
from tests.broker.grpc.fakes import ListedLogs, NoGroups
from tests.broker.kafka.transactions.scripted import ScriptedMarkers, ScriptedTransactions
from tests.cluster.no_quotas import NoQuotas
from tests.cluster.quorum.controller.control_plane import ME, ControlPlane, Hosted

LISTENER = "PLAINTEXT"
BROKER_CONFIGS = {"node.id": str(ME), "log.dir": "/data", "log.retention.ms": "7000"}


def listener(broker: int, *, name: str = LISTENER) -> BrokerListener:
    return BrokerListener(
        name=name, host=f"host-{broker}", port=9092 + broker, security_protocol="PLAINTEXT"
    )


def address_of(broker: BrokerImage, connection: Connection) -> Address | None:
    found = broker.listener(connection.listener)
    return None if found is None else Address(found.host, found.port)


class Quorum:
    """Broker 1 leads, in term 7."""

    def describe(self) -> DescribedQuorum:
        return DescribedQuorum(
            leader_id=ME,
            term=7,
            applied_index=41,
            nodes=[
                QuorumNode(
                    broker_id=ME, is_voter=True, is_connected=True, offered_directory_id=None
                ),
                QuorumNode(
                    broker_id=BrokerId(2),
                    is_voter=True,
                    is_connected=False,
                    offered_directory_id=None,
                ),
            ],
            positions=[
                MetadataPosition(ME, MetadataOffset(41), 1_000, 1_000),
                MetadataPosition(BrokerId(2), MetadataOffset(39), 900, 800),
                MetadataPosition(BrokerId(3), MetadataOffset(41), 950, 950),
            ],
        )


class AdminServer:
    """Every API by its key; whatever is asked goes through the codec, there and back."""

    def __init__(self, plane: ControlPlane, *, auto_create: bool = True) -> None:
        self.plane = plane
        self.hosted = Hosted()
        topics = BrokerTopicsService(plane.driver, plane.metadata, self.hosted)
        logs = ListedLogs()
        services = Services(
            produce=logs,
            fetch=logs,
            offsets=logs,
            producer_ids=logs,
            delivery=None,
            topics=topics,
            configs=BrokerConfigsService(
                plane.driver, plane.metadata, broker_config(BROKER_CONFIGS)
            ),
            cluster=BrokerClusterService(
                plane.metadata,
                topics,
                self.hosted,
                broker_id=ME,
                version="1.2.3",
                wall_ms=lambda: 1,
                auto_create_topics=auto_create,
            ),
            administration=BrokerAdministrationService(
                plane.driver, Quorum(), metadata=plane.metadata, measure=None, workers=Executor()
            ),
            groups=NoGroups(),
            transactions=ScriptedTransactions(),
            markers=ScriptedMarkers(),
            quotas=NoQuotas(),
            access=BrokerAccessService(plane.driver, plane.metadata, None),
        )
        served = [*metadata_apis(services, address_of), *admin_apis(services)]
        self.apis: dict[int, ServedApi] = {int(api.api_key): api for api in served}

    @property
    def image(self) -> ClusterImage:
        return self.plane.metadata.image

    async def ask[R: Message](
        self, request: Message, answered_with: type[R], *, version: int = -1, name: str = LISTENER
    ) -> R:
        """Ask at the newest version, or another; return what the client reads."""
        key = request.API_KEY
        api = self.apis[key]
        version = api.max_version if version < 0 else version
        assert api.min_version <= version <= api.max_version
        sent = memoryview(write_message(request, version))
        context = RequestContext(
            api_version=version,
            client_id="test",
            connection=Connection(
                listener=name,
                client=Address("127.0.0.1", 50_000),
                local=Address("127.0.0.1", 9092),
                principal="User:ANONYMOUS",
                number=1,
            ),
        )
        begun = api.handler(context, read_request(key, version, sent, 0))
        response = await cast("Awaitable[Message]", begun)
        received = read_response(key, version, memoryview(write_message(response, version)), 0)
        assert isinstance(received, answered_with)
        return received

    # --- What most tests ask ---

    async def metadata(
        self, *names: str, create: bool = False, version: int = -1, name: str = LISTENER
    ) -> MetadataResponse:
        topics = [MetadataRequestTopic(name=topic) for topic in names]
        request = MetadataRequest(topics=topics, allow_auto_topic_creation=create)
        return await self.ask(request, MetadataResponse, version=version, name=name)

    async def codes_of(self, *names: str, create: bool = False) -> dict[str | None, int]:
        response = await self.metadata(*names, create=create)
        return {topic.name: topic.error_code for topic in response.topics}

    async def create(
        self, *topics: CreatableTopic | str, validate_only: bool = False, version: int = -1
    ) -> CreateTopicsResponse:
        wanted = [
            CreatableTopic(name=topic, num_partitions=-1, replication_factor=-1)
            if isinstance(topic, str)
            else topic
            for topic in topics
        ]
        request = CreateTopicsRequest(topics=wanted, timeout_ms=5_000, validate_only=validate_only)
        return await self.ask(request, CreateTopicsResponse, version=version)
