"""Errors that originate in the client.

Errors from brokers are raised as the classes of :mod:`ottla.model.errors`. The following never
cross the wire:

* :exc:`~ottla.model.errors.OttlaError`
    * :exc:`ClientClosedError` -- used before ``start`` or after ``stop``
    * :exc:`BufferFullError` -- the producer's memory is used up
    * :exc:`TopicNotLoadedError` -- ``send_nowait`` cannot wait for metadata
    * :exc:`DeliveryTimeoutError` -- a batch was not acknowledged in time
    * :exc:`RecordsFailedError` -- records failed, and nobody has checked their handles
    * :exc:`TransactionAbortedError` -- a record's transaction was aborted before it was delivered
    * :exc:`UncommittedRecordsError` -- a consumer's block has ended before its records' commit
    * :exc:`DeserializationError` -- the application's deserializer failed on a record
    * :exc:`NoOffsetError` -- no position, and ``auto_offset_reset="none"``
    * :exc:`LogTruncatedError` -- records that were read are not in the log any more
    * :exc:`RebalanceListenerError` -- the application's rebalance listener failed
    * :exc:`AccessDeniedError` -- the broker does not let this client in
    * :exc:`WrongClusterError` -- an address leads to another cluster
    * :exc:`PartialFailureError` -- some parts of an administrative request failed
    * :exc:`~ottla.model.errors.MetadataError`
        * :exc:`BrokerUnavailableError` -- one broker cannot be reached
    * :exc:`~ottla.model.errors.RetriableError`
        * :exc:`NoBrokersAvailableError` -- none can
        * :exc:`NoResponseError` -- a call has timed out without the broker's response
"""

import asyncio
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, Self

from ottla.model.errors import (
    AuthenticationError,
    ClusterAuthorizationError,
    GroupAuthorizationError,
    MetadataError,
    OffsetOutOfRangeError,
    OttlaError,
    RefusedError,
    RequestTimedOutError,
    RetriableError,
    TopicAuthorizationError,
    UnsupportedVersionError,
)
from ottla.model.ids import TopicPartition

if TYPE_CHECKING:
    from ottla.client.consumer.record import ConsumerRecord


class ClientClosedError(OttlaError):
    """The client was not started yet, or was stopped."""

    name = "CLIENT_CLOSED"


class BufferFullError(OttlaError):
    """``buffer_memory`` is full: records are produced faster than brokers acknowledge them."""

    name = "BUFFER_FULL"


class TopicNotLoadedError(OttlaError):
    """``send_nowait`` was called for a topic whose metadata is not loaded yet."""

    name = "TOPIC_NOT_LOADED"


class DeliveryTimeoutError(OttlaError):
    """A batch was not acknowledged within ``delivery_timeout_ms``.

    If it had been sent, its records may be in the log, or may still be appended.
    """

    name = "DELIVERY_TIMEOUT"
    status = "DEADLINE_EXCEEDED"
    may_be_stored = True
    """False if the records never left the process, so that sending them again is safe."""


class RecordsFailedError(OttlaError):
    """Records have failed, and their handles were not checked.

    ``count`` is their number, and ``__cause__`` is the error of the first.
    """

    name = "RECORDS_FAILED"

    def __init__(self, message: str = "", *, count: int = 0) -> None:
        super().__init__(message)
        self.count = count


class TransactionAbortedError(OttlaError):
    """The record's transaction was aborted before the record was acknowledged."""

    name = "TRANSACTION_ABORTED"
    status = "ABORTED"


class UncommittedRecordsError(OttlaError):
    """A consumer's ``with`` block ended normally, but records that it returned are not committed.

    The group gets them again. ``offsets`` has their offsets, by partition.
    """

    name = "UNCOMMITTED_RECORDS"

    def __init__(
        self, message: str = "", *, offsets: Mapping[TopicPartition, range] | None = None
    ) -> None:
        super().__init__(message)
        self.offsets = dict(offsets or {})


class DeserializationError(OttlaError):
    """The application's deserializer failed on a record; its exception is the ``__cause__``.

    The consumer stays at that record. ``consumer.seek(error.topic_partition, error.offset + 1)``
    skips it, and so do the settings ``on_deserialization_error`` and ``dead_letter_topic``.
    ``record`` is the record with its key and value as bytes.
    """

    name = "DESERIALIZATION_FAILED"

    def __init__(
        self,
        message: str,
        *,
        topic_partition: TopicPartition,
        offset: int,
        record: "ConsumerRecord | None" = None,
    ) -> None:
        super().__init__(message)
        self.record = record
        self.topic_partition = topic_partition
        self.offset = offset


class NoOffsetError(OttlaError):
    """A partition has no position to read from, and ``auto_offset_reset`` is ``"none"``."""

    name = "NO_OFFSET"


class LogTruncatedError(OffsetOutOfRangeError):
    """Records that the consumer has read were truncated from the log (KIP-320).

    The new leader did not have them, after an unclean election or because a disk lost synced data.
    The offsets from ``divergent_offset`` up to the consumer's, ``offset``, belong to other records
    now, or will. ``divergent_offset`` is ``None`` if the leader could not determine it.
    """

    def __init__(
        self,
        message: str,
        *,
        topic_partition: TopicPartition,
        offset: int,
        divergent_offset: int | None = None,
    ) -> None:
        super().__init__(message)
        self.topic_partition = topic_partition
        self.offset = offset
        self.divergent_offset = divergent_offset


class RebalanceListenerError(OttlaError):
    """The application's rebalance listener failed; its exception is the ``__cause__``.

    The consumer stops, because the listener's work for the partitions was not done.
    """

    name = "REBALANCE_LISTENER_FAILED"


class AccessDeniedError(RefusedError):
    """The broker does not accept this client's credentials."""

    name = "ACCESS_DENIED"
    status = "PERMISSION_DENIED"


class WrongClusterError(OttlaError):
    """An address leads to another cluster, whose id is ``reached``. The call had no effect."""

    name = "WRONG_CLUSTER"
    status = "FAILED_PRECONDITION"

    def __init__(self, message: str = "", reached: str = "") -> None:
        super().__init__(message)
        self.reached = reached

    @classmethod
    def at_advertised(cls, address: object, failure: str, reached: str) -> Self:
        """Return the error for an address that a broker has advertised."""
        return cls(
            f"at the advertised address {address}, {failure}; make the advertised addresses lead "
            "to their own brokers from this machine: through a tunnel, forward the same port "
            "numbers, or else change what the brokers advertise",
            reached,
        )


class TransientWrongClusterError(WrongClusterError, MetadataError):
    """The same, while new metadata may still explain it."""

    retriable = True
    refreshes_metadata = True


class BrokerUnavailableError(MetadataError):
    """A broker was unreachable, or disconnected during a call."""

    name = "BROKER_UNAVAILABLE"


class NoResponseError(RequestTimedOutError):
    """A broker did not respond in time, not even with a timeout of its own."""


class NoBrokersAvailableError(RetriableError):
    """No broker could be reached within the timeout."""

    name = "NO_BROKERS_AVAILABLE"


class PartialFailureError[Result](OttlaError):
    """Some items of a request failed.

    ``errors`` has the failures by name, and ``results`` the other items' results. Successful items
    are not rolled back.
    """

    name = "PARTIAL_FAILURE"

    def __init__(self, *, errors: Mapping[str, OttlaError], results: Sequence[Result]) -> None:
        self.errors = errors
        self.results = results
        sentences = "; ".join(f"{name}: {error}" for name, error in errors.items())
        super().__init__(f"{len(errors)} of {len(errors) + len(results)} failed: {sentences}")


ACCESS_REFUSALS: Final = (
    AccessDeniedError,
    AuthenticationError,
    ClusterAuthorizationError,
    GroupAuthorizationError,
    TopicAuthorizationError,
    UnsupportedVersionError,
)
"""Errors that end a request but not a running client, because credentials and ACLs can change. So
can the routes of a proxy, whose HTTP status 404 arrives as an unsupported call."""


def error_of_task(task: asyncio.Task[Any], client: str) -> OttlaError | None:
    """Return the error that ended a client's task, or ``None`` if it ended normally."""
    crash = None if task.cancelled() else task.exception()
    if crash is None or isinstance(crash, OttlaError):
        return crash
    error = OttlaError(
        f"the {client}'s task {task.get_name()!r} crashed ({crash!r}); this is a bug in the "
        "client, please report it"
    )
    error.__cause__ = crash
    return error
