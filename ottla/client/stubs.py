"""The services of one broker, on a channel of grpcio or of :mod:`ottla.client.sockets`.

Methods are made from their descriptors at first use, because the generated stubs import grpcio.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, cast

from google.protobuf.message_factory import GetMessageClass

from ottla.client.addresses import Address
from ottla.v1.log_pb2 import FetchRequest

if TYPE_CHECKING:
    import grpc

    from ottla.v1.access_pb2_grpc import AccessControlAsyncStub
    from ottla.v1.archives_pb2_grpc import ArchivesAsyncStub
    from ottla.v1.backups_pb2_grpc import BackupsAsyncStub
    from ottla.v1.cluster_pb2_grpc import ClusterAsyncStub
    from ottla.v1.configs_pb2_grpc import ConfigsAsyncStub
    from ottla.v1.contracts_pb2_grpc import ContractsAsyncStub
    from ottla.v1.erasures_pb2_grpc import ErasuresAsyncStub
    from ottla.v1.groups_pb2_grpc import GroupsAsyncStub
    from ottla.v1.keys_pb2_grpc import KeysAsyncStub
    from ottla.v1.log_pb2_grpc import LogAsyncStub
    from ottla.v1.share_groups_pb2_grpc import ShareGroupsAsyncStub
    from ottla.v1.topics_pb2_grpc import TopicsAsyncStub
    from ottla.v1.transactions_pb2_grpc import TransactionsAsyncStub


class _Stub:
    """The methods of the service in one ``.proto`` file."""

    def __init__(self, channel: object, file: str) -> None:
        self._channel = channel
        self._file = file

    def __getattr__(self, name: str) -> object:
        (service,) = import_module(
            f"ottla.v1.{self._file}_pb2"
        ).DESCRIPTOR.services_by_name.values()
        if (method := service.methods_by_name.get(name)) is None:
            raise AttributeError(f"{service.full_name} has no method {name}")
        sides = (method.client_streaming, method.server_streaming)
        kind = "_".join("stream" if streams else "unary" for streams in sides)
        made = vars(self)[name] = getattr(self._channel, kind)(
            f"/{service.full_name}/{name}",
            request_serializer=GetMessageClass(method.input_type).SerializeToString,
            response_deserializer=GetMessageClass(method.output_type).FromString,
            _registered_method=True,  # as in the generated stubs
        )
        return made


class BrokerConnection:
    """The services of the broker at one address."""

    def __init__(self, address: Address, channel: Any) -> None:  # noqa: ANN401
        self.address = address
        self.channel = channel
        self.log = cast("LogAsyncStub", _Stub(channel, "log"))
        self.keys = cast("KeysAsyncStub", _Stub(channel, "keys"))
        self.topics = cast("TopicsAsyncStub", _Stub(channel, "topics"))
        self.configs = cast("ConfigsAsyncStub", _Stub(channel, "configs"))
        self.contracts = cast("ContractsAsyncStub", _Stub(channel, "contracts"))
        self.cluster = cast("ClusterAsyncStub", _Stub(channel, "cluster"))
        self.groups = cast("GroupsAsyncStub", _Stub(channel, "groups"))
        self.share_groups = cast("ShareGroupsAsyncStub", _Stub(channel, "share_groups"))
        self.transactions = cast("TransactionsAsyncStub", _Stub(channel, "transactions"))
        self.access = cast("AccessControlAsyncStub", _Stub(channel, "access"))
        self.archives = cast("ArchivesAsyncStub", _Stub(channel, "archives"))
        self.backups = cast("BackupsAsyncStub", _Stub(channel, "backups"))
        self.erasures = cast("ErasuresAsyncStub", _Stub(channel, "erasures"))
        self.fetch_serialized: grpc.aio.UnaryUnaryMultiCallable[FetchRequest, bytes] = (
            channel.unary_unary(
                "/ottla.v1.Log/Fetch", request_serializer=FetchRequest.SerializeToString
            )
        )
        """``Log.Fetch`` without decoding the response, which would copy its batches twice."""
        self.restore_serialized: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = (
            channel.unary_unary("/ottla.v1.Backups/RestoreBatches")
        )
        """``Backups.RestoreBatches`` for a request that is already serialized."""
