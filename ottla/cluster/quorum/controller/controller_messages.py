"""Converts controller requests and responses to and from messages between brokers.

A request means the same on every broker, so the conversion is lossless: for every request,
``decode_request(encode_request(request)) == request``. :mod:`ottla.controller.requests` documents
the requests, and :mod:`ottla.common.grpc.mapping` how their fields map to those of a message.

The request's type determines the response's, so the response does not repeat it. Errors keep their
class and message, whether of one part or of the whole request. A response also has the metadata
offset at which its result is visible, so that the calling broker can wait until it has applied that
far.

The sender is a broker of this cluster, but may run a newer version. An unknown request type is
rejected as such, and so is a message with invalid fields.
"""

import re
from collections.abc import Mapping
from typing import Any, Final, cast, get_args

from ottla.common.grpc.errors import to_message
from ottla.common.grpc.mapping import Conversion, conversion_of, conversion_to_field
from ottla.controller.requests import (
    AclResult,
    AdvanceMoves,
    AllocateProducerIds,
    AlterBrokerConfigs,
    AlterClientQuotas,
    AlterGroupConfigs,
    AlterPartitions,
    AlterTopicConfigs,
    AlterUserCredentials,
    BeginShutdown,
    CreateAcls,
    CreatedTopic,
    CreatePartitions,
    CreateTopics,
    DeleteAcls,
    DeleteTopics,
    DescribeMoves,
    ElectLeaders,
    EstablishCluster,
    ListReportedLogs,
    PartitionResult,
    ProducerIdBlock,
    QuotaResult,
    Reassign,
    RegisterBroker,
    RegistryRequest,
    RegistryResult,
    ReportedLog,
    Request,
    TopicResult,
    TypedRequest,
)
from ottla.model.errors import InvalidRequestError, OttlaError, UnsupportedVersionError, error_for
from ottla.model.ids import BrokerId
from ottla.model.moves import MovesDescription
from ottla.model.replacing import replace
from ottla.v1.controller_pb2 import ControllerRequest, ControllerResponse

_FIELDS: Final[Mapping[type, str]] = {
    kind: re.sub("(?<=[a-z])(?=[A-Z])", "_", kind.__name__).lower() for kind in get_args(Request)
}
"""The field of the message for each kind of request: ``create_topics`` for ``CreateTopics``."""

_KINDS: Final[Mapping[str, type]] = {name: kind for kind, name in _FIELDS.items()}

_TOPICS: Final = ("results", tuple[TopicResult, ...])
_PARTITIONS: Final = ("results", tuple[PartitionResult, ...])
_ACLS: Final = ("results", tuple[AclResult, ...])
_ANSWERS: Final[Mapping[type, tuple[str, Any]]] = {
    CreateTopics: ("results", tuple[CreatedTopic, ...]),
    DeleteTopics: _TOPICS,
    CreatePartitions: _TOPICS,
    AlterTopicConfigs: _TOPICS,
    AlterBrokerConfigs: _TOPICS,
    AlterGroupConfigs: _TOPICS,
    AlterPartitions: _PARTITIONS,
    Reassign: _PARTITIONS,
    AdvanceMoves: _PARTITIONS,
    DescribeMoves: ("moves", MovesDescription),
    ElectLeaders: _PARTITIONS,
    AlterClientQuotas: ("results", tuple[QuotaResult, ...]),
    CreateAcls: _ACLS,
    DeleteAcls: _ACLS,
    AlterUserCredentials: _ACLS,
    ListReportedLogs: ("logs", tuple[ReportedLog, ...]),
    RegisterBroker: ("broker_epoch", int),
    BeginShutdown: ("partitions_led", int),
    EstablishCluster: ("cluster_id", str),
    **dict.fromkeys(get_args(RegistryRequest), ("registry", RegistryResult)),
}
"""The field with the answer, and the answer's type. A block of producer ids has two fields; what is
not here is answered with ``None``."""


def encode_request(request: Request, *, sender: BrokerId, timeout_ms: int) -> ControllerRequest:
    """Return the message that asks for ``request``, to be answered within ``timeout_ms``."""
    name = _FIELDS[type(request)]
    encoded = _request(name).encode(request)
    if isinstance(request, ElectLeaders):
        encoded["all"] = request.partitions is None
    kind: dict[str, Any] = {name: encoded}
    return ControllerRequest(timeout_ms=timeout_ms, sender_id=sender, **kind)


def decode_request(message: ControllerRequest) -> Request:
    """Return what a message asks for.

    Raises:
        UnsupportedVersionError: it asks for something that this broker does not know.
        InvalidRequestError: a field has no value that it can have.
    """
    name = message.WhichOneof("kind")
    if name is None:
        raise UnsupportedVersionError(
            "this broker does not know this type of request; run the same version on all brokers"
        )
    received = getattr(message, name)
    try:
        request: Request = _request(name).decode(received)
    except ValueError as error:
        raise InvalidRequestError(f"the request {name} cannot be parsed: {error}") from error
    if isinstance(request, ElectLeaders):
        return replace(request, partitions=None if received.all else request.partitions or ())
    return request


def encode_answer[Answer](
    request: TypedRequest[Answer], answer: Answer, *, metadata_offset: int
) -> ControllerResponse:
    """Return the message that answers ``request``."""
    encoded: dict[str, Any] = {}
    if isinstance(request, AllocateProducerIds):
        encoded = conversion_of(ProducerIdBlock, ControllerResponse.DESCRIPTOR).encode(answer)
    elif type(request) in _ANSWERS:
        name, conversion = _answer(request)
        encoded[name] = conversion.encode(answer)
    return ControllerResponse(metadata_offset=metadata_offset, **encoded)


def decode_answer[Answer](request: TypedRequest[Answer], message: ControllerResponse) -> Answer:
    """Return the answer to ``request``. It is no refusal: see :func:`decode_refusal`."""
    answer: Any = None
    if isinstance(request, AllocateProducerIds):
        answer = conversion_of(ProducerIdBlock, ControllerResponse.DESCRIPTOR).decode(message)
    elif type(request) in _ANSWERS:
        name, conversion = _answer(request)
        answer = conversion.decode(getattr(message, name))
    return cast("Answer", answer)


def encode_refusal(error: OttlaError, *, controller: BrokerId | None) -> ControllerResponse:
    """Return the message that refuses a request as a whole; ``controller`` is the broker to ask."""
    return ControllerResponse(error=to_message(error), controller_id=controller)


def decode_refusal(message: ControllerResponse) -> tuple[OttlaError, BrokerId | None] | None:
    """Return why the request was refused, and the controller if it is known; ``None`` if served."""
    if not message.HasField("error"):
        return None
    known = message.HasField("controller_id")
    error = error_for(message.error.code, message.error.message)
    return error, BrokerId(message.controller_id) if known else None


def _request(name: str) -> Conversion:
    return conversion_to_field(_KINDS[name], ControllerRequest.DESCRIPTOR, name)


def _answer(request: TypedRequest[Any]) -> tuple[str, Conversion]:
    name, kind = _ANSWERS[type(request)]
    return name, conversion_to_field(kind, ControllerResponse.DESCRIPTOR, name)
