"""The queries and bodies of the routes for keys, as in :mod:`ottla.broker.http.api.messages`."""

from typing import Annotated

from msgspec import UNSET, Meta, Raw, Struct, UnsetType

from ottla.broker.http.api.messages import (
    FormatChoice,
    HeaderTexts,
    Int64,
    KeySchema,
    Part,
    ReceivedRecord,
    Timeout,
    Timestamp,
    WriteQuery,
    chosen_parts,
    described,
)
from ottla.model.keys import (
    HISTORY_RECORDS_DEFAULT,
    HISTORY_RECORDS_MAX,
    KEY_WAIT_MAX_MS,
    LISTED_KEYS_DEFAULT,
    LISTED_KEYS_MAX,
)

_Base64 = Annotated[
    bool, described("Keys are in base64 or base64url: for `.`, `..`, and the empty key, `=`.")
]


class KeyWriteQuery(WriteQuery, kw_only=True, forbid_unknown_fields=True):
    """Applies to a value or a deletion."""

    key_base64: _Base64 = False
    header: HeaderTexts = ()
    timestamp_ms: Timestamp = UNSET


class KeyReadQuery(Struct, kw_only=True, forbid_unknown_fields=True):
    """Applies to all reads."""

    key_base64: _Base64 = False
    key_schema: KeySchema = UNSET
    schema: Annotated[bool, described("Decode values that have a schema.")] = False
    timeout_ms: Timeout = 0

    @property
    def parts_with_schema(self) -> list[Part]:
        """What is to be decoded."""
        return chosen_parts(has_key=self.key_schema is True, has_value=self.schema)


class ValueQuery(KeyReadQuery, kw_only=True, forbid_unknown_fields=True):
    """Reads one value."""

    wait_ms: Annotated[
        int,
        Meta(ge=0, le=KEY_WAIT_MAX_MS),
        described("Wait until the key exists; with `If-None-Match`, until it has changed."),
    ] = 0


class ManyKeysQuery(KeyReadQuery, kw_only=True, forbid_unknown_fields=True):
    """Reads the last record of several keys, or else a page of all keys."""

    key: Annotated[tuple[str, ...], described("Any bytes, percent-encoded. May be repeated.")] = ()
    cursor: Annotated[str, described("Without `key`: that of the previous page.")] = ""
    max_keys: Annotated[
        int, Meta(ge=1, le=LISTED_KEYS_MAX, description="Without `key`: the most keys in the page.")
    ] = LISTED_KEYS_DEFAULT
    format: FormatChoice = "auto"


class HistoryQuery(KeyReadQuery, kw_only=True, forbid_unknown_fields=True):
    """Reads a page of one key's records."""

    after: Annotated[Int64 | UnsetType, described("Only records after this offset.")] = UNSET
    before: Annotated[Int64 | UnsetType, described("Only records before this offset.")] = UNSET
    newest_first: Annotated[bool, described("Begin with the newest record.")] = False
    max_records: Annotated[
        int, Meta(ge=1, le=HISTORY_RECORDS_MAX, description="The most records in the response.")
    ] = HISTORY_RECORDS_DEFAULT
    format: FormatChoice = "auto"


class KeyWritten(Struct):
    """Where the record is committed. A deletion has no `etag`."""

    partition: int
    offset: int
    etag: str | UnsetType = UNSET


class KeyRecords(Struct):
    """One entry for each key of the request, in the same order; null if the key is absent."""

    records: list[ReceivedRecord | None]


class ListedKey(Struct):
    """A key that has a value. It is `key_base64` unless it is text."""

    key: str | UnsetType | None = UNSET
    key_base64: bytes | UnsetType = UNSET
    key_decoded: Annotated[Raw, described("With `key_schema`.")] = UNSET  # type: ignore[assignment]


class KeyList(Struct):
    """A page of current keys, in no promised order. It may be empty although more follow."""

    keys: list[ListedKey]
    cursor: Annotated[str | None, described("Pass it for the next page; null after the last.")]


class HistoryPage(Struct):
    """Records of one key. A deletion has a null `value`."""

    records: list[ReceivedRecord]
    has_more: Annotated[
        bool, described("Pass the last offset as `after`, or with `newest_first` as `before`.")
    ]
