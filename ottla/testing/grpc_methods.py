"""Maps gRPC methods to Kafka's request types, and makes their calls fail as a broker would.

To refuse the partitions of a request, the proxy prefixes their topics with a mark that contains
the error code. The broker rejects such a topic without doing anything, and repeats it in its
response. There the proxy removes the mark and sets the error. So responses keep their order and
their form, and the proxy need not know much about either.
"""

import base64
import re
from collections.abc import Mapping
from importlib import import_module
from typing import Any, Final, NamedTuple

from ottla.model.errors import error_for
from ottla.testing.kafka_names import api_key_of

_MARK: Final = re.compile(r"!(-?\d+)!(.*)", re.DOTALL)
_REASON: Final = "refused by the test"
_UNAVAILABLE: Final = b"14"

_OF_ONE_OFFSET: Final = frozenset({3, 12, 28, 29, 88})
"""The errors that a coordinator reports for a partition, and not for the whole request."""


class Method(NamedTuple):
    """How faults apply to one method."""

    parts: Mapping[int, str]
    """By request type, the field with its partitions; empty if the call fails as a whole."""
    messages: tuple[str, str, str] | None = None
    """The module in ``ottla.v1``, and the classes of the request and of the response."""
    is_stream: bool = False
    pushes: int | None = None
    """The request type whose responses the broker sends without a request for each."""
    partition_errors: frozenset[int] | None = None
    """Other errors fail the whole call. ``None``: there are no others."""

    def request(self, content: bytes) -> Any:  # noqa: ANN401 -- any message
        """Decode a request."""
        return self._class(1).FromString(content)

    def response(self, content: bytes) -> Any:  # noqa: ANN401
        """Decode a response."""
        return self._class(2).FromString(content)

    def fails_whole(self, api_key: int, error_code: int) -> bool:
        """Return whether an error is the status of the call."""
        errors = self.partition_errors
        return not self.parts[api_key] or (errors is not None and error_code not in errors)

    def _class(self, index: int) -> Any:  # noqa: ANN401
        assert self.messages is not None, "only methods with partitions are decoded"
        return getattr(import_module(f"ottla.v1.{self.messages[0]}_pb2"), self.messages[index])


def _with_partitions(api: str, module: str, name: str) -> Method:
    return Method({api_key_of(api): "partitions"}, (module, f"{name}Request", f"{name}Response"))


_PRODUCE: Final = _with_partitions("Produce", "log", "Produce")
_FETCH: Final = _with_partitions("Fetch", "log", "Fetch")

_WHOLE_CALLS: Final = {
    "Cluster/GetMetadata": "Metadata",
    "Configs/AlterConfigs": "IncrementalAlterConfigs",
    "Configs/DescribeConfigs": "DescribeConfigs",
    "Groups/FindCoordinator": "FindCoordinator",
    "Groups/Heartbeat": "ConsumerGroupHeartbeat",
    "Log/InitProducerId": "InitProducerId",
    "ShareGroups/Heartbeat": "ShareGroupHeartbeat",
    "Topics/CreateTopics": "CreateTopics",
    "Topics/DeleteTopics": "DeleteTopics",
    "Transactions/End": "EndTxn",
    "Transactions/FindCoordinator": "FindCoordinator",
    "Transactions/InitProducer": "InitProducerId",
}

_BY_NAME: Final = {
    **{name: Method({api_key_of(api): ""}) for name, api in _WHOLE_CALLS.items()},
    "Log/Produce": _PRODUCE,
    "Log/ProduceStream": _PRODUCE._replace(is_stream=True),
    "Log/Fetch": _FETCH,
    "Log/FetchStream": _FETCH._replace(
        messages=("log", "FetchStreamRequest", "FetchResponse"),
        is_stream=True,
        pushes=api_key_of("Fetch"),
    ),
    "Log/ListOffsets": _with_partitions("ListOffsets", "log", "ListOffsets"),
    "Groups/CommitOffsets": _with_partitions("OffsetCommit", "groups", "CommitOffsets")._replace(
        partition_errors=_OF_ONE_OFFSET
    ),
    "Groups/FetchOffsets": _with_partitions("OffsetFetch", "groups", "FetchOffsets")._replace(
        partition_errors=_OF_ONE_OFFSET
    ),
    "ShareGroups/Consume": Method(
        {api_key_of("ShareFetch"): "add", api_key_of("ShareAcknowledge"): "acknowledgements"},
        ("share_groups", "ShareConsumeRequest", "ShareConsumeResponse"),
        is_stream=True,
        pushes=api_key_of("ShareFetch"),
    ),
}

METHODS: Final = {f"/ottla.v1.{name}".encode(): method for name, method in _BY_NAME.items()}


def mark(partitions: Any, error_code: int) -> None:  # noqa: ANN401 -- a repeated field
    """Make the broker reject the partitions of a request."""
    for partition in partitions:
        partition.topic = f"!{error_code}!{partition.topic}"
        if hasattr(partition, "batches"):
            partition.batches = b""


def unmark(response: Any) -> int:  # noqa: ANN401 -- any message
    """Give the marked partitions of a response their errors; return how many there are."""
    count = 0
    for part in (response, *getattr(response, "results", ())):
        for partition in part.partitions:
            if found := _MARK.fullmatch(partition.topic):
                partition.topic = found[2]
                _describe(partition.error, int(found[1]))
                count += 1
    return count


def answers(response: Any, correlation_id: int) -> bool:  # noqa: ANN401 -- any message
    """Return whether a message of a stream responds to a request."""
    parts = getattr(response, "results", (response,))
    return any(part.correlation_id == correlation_id for part in parts)


def failure_headers(error_code: int) -> dict[str, bytes]:
    """Return the only headers of a call that fails; clients take the error from the details."""
    from google.rpc import status_pb2  # noqa: PLC0415 -- most tests never get here

    from ottla.v1 import types_pb2  # noqa: PLC0415

    error, status = types_pb2.Error(), status_pb2.Status(code=int(_UNAVAILABLE), message=_REASON)
    _describe(error, error_code)
    status.details.add().Pack(error)
    return {
        ":status": b"200",
        "content-type": b"application/grpc",
        "grpc-status": _UNAVAILABLE,
        "grpc-message": _REASON.encode(),
        "grpc-status-details-bin": base64.b64encode(status.SerializeToString()).rstrip(b"="),
    }


def _describe(error: Any, error_code: int) -> None:  # noqa: ANN401 -- an ottla.v1.Error
    error.code, error.message = error_code, _REASON
    error.retriable = error_for(error_code, _REASON).retriable
