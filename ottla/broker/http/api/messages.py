"""The queries and bodies of the HTTP API. They validate requests, and define the OpenAPI schemas.

Docstrings and descriptions here are published in that document.
"""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Annotated, Final, Literal

from msgspec import UNSET, Meta, Raw, Struct, UnsetType

from ottla.cluster.api.publish import PUBLISH_RECORDS_MAX
from ottla.cluster.api.subscribe import ACK_IDS_MAX, DELIVERY_RECORDS_MAX, POLL_WAIT_MAX_MS
from ottla.model.contract import Contract

BATCH_ITEMS_MAX: Final = 5 * PUBLISH_RECORDS_MAX
"""Records and headers in one JSON batch; decoding that many takes about 20 ms."""

ITEMS_DECODED: Final[ContextVar[list[int]]] = ContextVar("items_decoded")
"""Has one count. msgspec checks a list's length only after it has built all of its items."""

POLL_WAIT_DEFAULT_MS: Final = 20_000
"""Below the timeouts of common proxies and HTTP clients."""

Int32 = Annotated[int, Meta(ge=0, le=2**31 - 1)]
Int64 = Annotated[int, Meta(ge=0, le=2**63 - 1)]
Part = Literal["key", "value"]
Format = Literal["auto", "text", "base64"]
AckIds = Annotated[tuple[str, ...], Meta(max_length=ACK_IDS_MAX)]


def described(description: str) -> Meta:
    """Return a description for the OpenAPI document."""
    return Meta(description=description)


def chosen_parts(*, has_key: bool, has_value: bool) -> list[Part]:
    """Return which of key and value are chosen."""
    parts: dict[Part, bool] = {"key": has_key, "value": has_value}
    return [part for part, is_chosen in parts.items() if is_chosen]


ContractOf = Callable[[str], Contract]
"""Returns at once what the broker knows of a topic's contract."""

KeySchema = Annotated[
    bool | UnsetType, described("Encode keys by the topic's key schema; by default, if it has one.")
]
Timeout = Annotated[Int32, described("How long the broker retries; 0 means 30,000.")]
Timestamp = Annotated[Int64 | UnsetType, described("Default: the broker's time.")]
HeaderTexts = Annotated[
    tuple[str, ...], described("`name:value`, or `name` for a null value. May be repeated.")
]
FormatChoice = Annotated[
    Format, described("`text`: never embed a value as JSON. `base64`: encode all bytes.")
]

_DECODED: Final = described("Only in a copy. With a schema, it is encoded in place of the bytes.")
_IGNORED: Final = described("Only in a copy, which has an `offset`; it is ignored.")


class WriteQuery(Struct, kw_only=True, forbid_unknown_fields=True):
    """Applies to all records of a request."""

    publisher: Annotated[
        str, described("A unique name of this client. With `sequence`, a repeat is stored once.")
    ] = ""
    sequence: Annotated[
        Int64, described("With `publisher`: from 1, and higher for each new request to the topic.")
    ] = 0
    timeout_ms: Timeout = 0
    schema: Annotated[
        bool | UnsetType,
        described("Encode JSON values by the subject `TOPIC-value`; by default, if it exists."),
    ] = UNSET
    key_schema: KeySchema = UNSET
    subject: Annotated[str, described("Like `schema`, with this subject.")] = ""
    schema_version: Annotated[Int32, described("Like `schema`, with this version.")] = 0
    message: Annotated[
        str, described("Like `schema`, with this Protobuf message instead of the first.")
    ] = ""

    @property
    def parts_with_schema(self) -> list[Part]:
        """What must be encoded."""
        is_named = bool(self.subject or self.schema_version or self.message)
        return chosen_parts(
            has_key=self.key_schema is True, has_value=self.schema is True or is_named
        )

    def implied_parts(self, contract: Contract) -> list[Part]:
        """Return what is encoded because the topic has a schema, unless it names one already."""
        is_open = self.schema is UNSET and "value" not in self.parts_with_schema
        return chosen_parts(
            has_key=self.key_schema is UNSET and bool(contract.key_schema_id),
            has_value=is_open and bool(contract.value_schema_id),
        )


class PublishQuery(WriteQuery, kw_only=True, forbid_unknown_fields=True):
    """Also chooses their partitions."""

    partition: Annotated[Int32 | UnsetType, described("Overrides the choice by key.")] = UNSET
    partition_count: Annotated[
        Int32, described("Choose among this many partitions; 0 means all.")
    ] = 0


class RecordQuery(PublishQuery, kw_only=True, forbid_unknown_fields=True):
    """``key`` and ``header`` hold bytes, one per character."""

    key: Annotated[str | UnsetType, described("Any bytes, percent-encoded.")] = UNSET
    header: HeaderTexts = ()
    timestamp_ms: Timestamp = UNSET


class SubscribeQuery(Struct, kw_only=True, forbid_unknown_fields=True):
    """What to read."""

    group: Annotated[str, described("Share the partitions with this consumer group.")] = ""
    queue: Annotated[
        bool, described("Share single records. `group` defaults to the topic's name.")
    ] = False
    start: Annotated[Literal["earliest", "latest"] | UnsetType, described("Default: earliest.")] = (
        UNSET
    )
    timestamp_ms: Annotated[Int64 | UnsetType, described("Start at this time.")] = UNSET
    offsets: Annotated[
        str,
        Meta(
            pattern=r"^([0-9]{1,9}:[0-9]{1,18}(,[0-9]{1,9}:[0-9]{1,18})*)?$",
            description="Start at these offsets, by partition: `0:15,1:7`.",
        ),
    ] = ""
    position: Annotated[str, described("Continue after the response that had it.")] = ""
    format: FormatChoice = "auto"
    read_uncommitted: Annotated[
        bool, described("Include the records of open and aborted transactions.")
    ] = False
    max_unacknowledged: Annotated[
        Int32, described("With a group: pause at this many; 0 means 1,000, or 10 for a queue.")
    ] = 0
    ack_timeout_ms: Annotated[
        Int32, described("With a group: the time to acknowledge a record; 0 means 300,000.")
    ] = 0
    schema: Annotated[bool, described("Add `value_decoded` to values that have a schema.")] = False
    key_schema: Annotated[bool, described("Add `key_decoded` to keys that have one.")] = False

    @property
    def parts_with_schema(self) -> list[Part]:
        """What is to be decoded."""
        return chosen_parts(has_key=self.key_schema, has_value=self.schema)


class PollQuery(SubscribeQuery, kw_only=True, forbid_unknown_fields=True):
    """What to read, and how long to wait for it."""

    wait_ms: Annotated[
        int, Meta(ge=0, le=POLL_WAIT_MAX_MS, description="How long to wait for a record.")
    ] = POLL_WAIT_DEFAULT_MS
    max_records: Annotated[
        int, Meta(ge=1, le=DELIVERY_RECORDS_MAX, description="The most records in the response.")
    ] = DELIVERY_RECORDS_MAX
    idle_timeout_ms: Annotated[
        Int32,
        described(
            "With a group: leave it after this time without a request; 0: 30,000. Unacknowledged "
            "records prevent that if ack_timeout_ms is given, or in a queue if this is not."
        ),
    ] = 0


class _Counted(Struct, forbid_unknown_fields=True, gc=False):
    def __post_init__(self) -> None:
        count = ITEMS_DECODED.get()
        count[0] += 1
        if count[0] > BATCH_ITEMS_MAX:
            raise ValueError(f"more than {BATCH_ITEMS_MAX} records and headers")


class NewHeader(_Counted):
    """A header. It has at most one form of the value; none means null."""

    name: str | None = None
    key: Annotated[str | None, described("Instead of `name`, as on the command line.")] = None
    value: str | None = None
    value_base64: bytes | None = None


class NewRecord(_Counted):
    """A record. It has at most one form of the key and of the value; none means null."""

    key: str | None = None
    key_base64: bytes | None = None
    value: Annotated[Raw, described("Any JSON, stored as written. null is a null value.")] = UNSET  # type: ignore[assignment]
    value_text: str | None = None
    value_base64: bytes | None = None
    headers: tuple[NewHeader, ...] = ()
    timestamp_ms: Annotated[int, Meta(ge=-1, le=2**63 - 1)] | None = None
    topic: Annotated[
        str | None, described("In a copy from the command line, whose `value` is text.")
    ] = None
    offset: Annotated[Int64 | None, described("Marks a copy of a record that was read.")] = None
    partition: Annotated[Int32 | None, _IGNORED] = None
    ack_id: Annotated[str | None, _IGNORED] = None
    incarnation: Annotated[str | None, _IGNORED] = None
    etag: Annotated[str | None, _IGNORED] = None
    delivery_count: Annotated[int | None, _IGNORED] = None
    key_schema_id: Annotated[int | str | None, _IGNORED] = None
    key_decoded: Annotated[Raw, _DECODED] = UNSET  # type: ignore[assignment]
    value_schema_id: Annotated[int | str | None, _IGNORED] = None
    value_decoded: Annotated[Raw, _DECODED] = UNSET  # type: ignore[assignment]
    schema_error: Annotated[str | None, _IGNORED] = None


class Batch(Struct, forbid_unknown_fields=True):
    """Records to append, in order."""

    records: Annotated[list[NewRecord], Meta(min_length=1, max_length=PUBLISH_RECORDS_MAX)]


class PublishedRecord(Struct, gc=False):
    """Where a record is committed."""

    partition: int
    offset: int


class PublishResponse(Struct):
    """One entry for each record of the request, in the same order."""

    records: list[PublishedRecord]
    partition_count: int


class Header(Struct, gc=False):
    """A header, with one form of its value."""

    name: str
    value: str | UnsetType | None = UNSET
    value_base64: bytes | UnsetType = UNSET


class ReceivedRecord(Struct, kw_only=True, gc=False):
    """A record. `value_text` or `value_base64` has the exact value, unless `value` has it."""

    partition: int
    offset: int
    timestamp_ms: int
    key: str | UnsetType | None = UNSET
    key_base64: bytes | UnsetType = UNSET
    value: Annotated[Raw, described("The value if it is JSON; null for a null value.")] = UNSET  # type: ignore[assignment]
    value_text: str | UnsetType = UNSET
    value_base64: bytes | UnsetType = UNSET
    key_schema_id: int | str | UnsetType = UNSET
    key_decoded: Annotated[Raw, described("With `key_schema`.")] = UNSET  # type: ignore[assignment]
    value_schema_id: int | str | UnsetType = UNSET
    value_decoded: Annotated[Raw, described("With `schema`.")] = UNSET  # type: ignore[assignment]
    schema_error: Annotated[
        str | UnsetType, described("Why a key or value that names a schema is not decoded.")
    ] = UNSET
    headers: list[Header]
    ack_id: Annotated[str | UnsetType, described("With a group.")] = UNSET
    etag: Annotated[str | UnsetType, described("When read by key: for `If-Match`.")] = UNSET
    delivery_count: Annotated[int | UnsetType, described("In a queue: 1 at first.")] = UNSET


class PollResponse(Struct):
    """Has no records if none arrived in time."""

    records: list[ReceivedRecord]
    position: Annotated[str, described("Pass it to the next poll, at any broker.")]
    ack_id: Annotated[str | UnsetType, described("Acknowledges all of `records`.")] = UNSET


class AcknowledgeRequest(Struct, forbid_unknown_fields=True):
    """Acknowledgement ids by outcome. Only a queue can retry, reject and give back."""

    ack: AckIds = ()
    retry: AckIds = ()
    reject: AckIds = ()
    give_back: AckIds = ()
    retry_after_ms: Annotated[Int64 | None, described("Replaces the group's back-off.")] = None
    reason: Annotated[str, described("The cause that a dead letter states.")] = ""


class AcknowledgeResponse(Struct):
    """The acknowledgements are stored, except those that came too late."""

    expired_ack_ids: list[str]


class Error(Struct):
    """A failure. `code` is the name of Kafka's error."""

    code: str
    message: str
    retriable: bool


class ErrorResponse(Struct):
    """The body of every response with a status of 400 or above."""

    error: Error
