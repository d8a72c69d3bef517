"""Encodes and decodes Kafka's messages, at any version.

A reader or writer for each class and version is compiled on first use, in about a millisecond, and
cached (:mod:`ottla.common.wire.reader`, :mod:`ottla.common.wire.writer`).
:data:`ottla.common.wire.messages.catalogue.APIS` lists the versions. Requesting any other is a bug
in the caller, because headers are checked first (:mod:`ottla.common.wire.frames`).

No request has a handwritten decoder, not even Produce and Fetch: the generated code is what one
would write by hand, and one tested path serves all messages (docs/design-decisions.md).
:mod:`ottla.common.wire.fetch_layout` applies the same compilers to the parts of a Fetch.
:mod:`ottla.common.wire.produce_layout` recognises a repeated Produce, and fills in its response.
"""

from functools import cache
from importlib import import_module
from struct import error as StructError  # noqa: N812 -- it is an exception
from typing import Final

from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.messages.catalogue import APIS
from ottla.common.wire.plan import is_within
from ottla.common.wire.reader import Reader, compile_reader
from ottla.common.wire.schema import Buffer, Message
from ottla.common.wire.writer import Writer, compile_writer
from ottla.model.limits import WIRE_REQUEST_ELEMENTS_MAX

WIRE_ELEMENTS_READ_MAX: Final = 10_000_000
"""Array elements in one Kafka message that tests and tools read from a trusted broker."""


_READERS: Final[dict[tuple[type[Message], int], Reader]] = {}
_WRITERS: Final[dict[tuple[type[Message], int], Writer]] = {}


def is_supported(api_key: int, version: int) -> bool:
    """Whether this code can read and write the request of this number at this version."""
    api = APIS.get(api_key)
    return api is not None and api.version_first <= version <= api.version_last


def read_request(api_key: int, version: int, frame: memoryview, offset: int) -> Message:
    """Return the request that fills ``frame`` from ``offset`` on, behind its header.

    Records are slices of the frame; nothing else refers to it.

    Raises:
        MalformedError: the bytes are not this request, or it has more elements than
            :data:`~ottla.model.limits.WIRE_REQUEST_ELEMENTS_MAX`.
    """
    # Trailing bytes are ignored, as in Kafka: librdkafka's request for all topics has some.
    return read_with(request_reader(api_key, version), frame, offset, WIRE_REQUEST_ELEMENTS_MAX)[0]


def read_response(api_key: int, version: int, frame: memoryview, offset: int) -> Message:
    """Return the response that fills ``frame`` from ``offset`` on, for tests and tools.

    Raises:
        MalformedError: the bytes are not this response, or something stands behind it.
    """
    reader = _reader_of(response_class(api_key), version)
    return _read_all(reader, frame, offset, WIRE_ELEMENTS_READ_MAX)


def read_message[M: Message](
    kind: type[M], version: int, content: Buffer, *, elements_max: int = WIRE_REQUEST_ELEMENTS_MAX
) -> M:
    """Return the message of ``kind`` that ``content`` begins with; more may stand behind it.

    For what travels inside requests and records. Those who wrote it with a newer version of the
    protocol may have added something, and it is for them to know that it can be left out.

    Raises:
        MalformedError: the bytes are not this message.
    """
    reader = _reader_of(kind, version)
    view = memoryview(content)
    message, _ = read_with(reader, view, 0, elements_max)
    assert isinstance(message, kind)
    return message


def write_message(message: Message, version: int) -> bytes:
    """Return a message as bytes by itself."""
    return b"".join(write_parts(message, version, bytearray()))


def write_parts(message: Message, version: int, start: bytearray) -> list[Buffer]:
    """Append a message to ``start``; return that and what does not fit into one output.

    Fields that the version does not have are left out. Records are not copied if they are big.
    """
    parts: list[Buffer] = []
    parts.append(_writer_of(type(message), version)(message, start, parts))
    return parts


@cache
def request_class(api_key: int) -> type[Message]:
    """Return the class of a request, from a module that is imported now if it was not yet."""
    return _class_of(api_key, "Request")


@cache
def response_class(api_key: int) -> type[Message]:
    """Return the class of a response, from a module that is imported now if it was not yet."""
    return _class_of(api_key, "Response")


def _class_of(api_key: int, suffix: str) -> type[Message]:
    api = APIS[api_key]
    module = import_module(f"ottla.common.wire.messages.{api.module}")
    found: type[Message] = getattr(module, api.name + suffix)
    return found


@cache
def request_reader(api_key: int, version: int) -> Reader:
    """Return the compiled reader of a request, for :func:`read_with`."""
    return _reader_of(request_class(api_key), version)


@cache
def response_writer(api_key: int, version: int) -> Writer:
    """Return the compiled writer of a response."""
    return _writer_of(response_class(api_key), version)


def _reader_of(kind: type[Message], version: int) -> Reader:
    reader = _READERS.get((kind, version))
    if reader is None:
        flexible = is_flexible(kind, version)
        reader = _READERS[kind, version] = compile_reader(kind, version, flexible=flexible)
    return reader


def _writer_of(kind: type[Message], version: int) -> Writer:
    writer = _WRITERS.get((kind, version))
    if writer is None:
        flexible = is_flexible(kind, version)
        writer = _WRITERS[kind, version] = compile_writer(kind, version, flexible=flexible)
    return writer


def is_flexible(kind: type[Message], version: int) -> bool:
    """Whether a message has compact lengths and tagged fields at a version that exists."""
    assert is_within(version, kind.VERSIONS), f"{kind.__name__} has no version {version}"
    return is_within(version, kind.FLEXIBLE)


def _read_all(reader: Reader, frame: memoryview, offset: int, elements_max: int) -> Message:
    message, stop = read_with(reader, frame, offset, elements_max)
    if stop != len(frame):
        raise MalformedError(
            f"the sender put {len(frame) - stop} bytes after the end of {type(message).__name__}"
        )
    return message


def read_with(
    reader: Reader, view: memoryview, offset: int, elements_max: int
) -> tuple[Message, int]:
    """Return a message and its end; raises :exc:`MalformedError`."""
    try:
        return reader(view, offset, len(view), elements_max)
    except (IndexError, StructError) as error:
        raise MalformedError(f"the message ends within a field, at byte {len(view)}") from error
    except UnicodeDecodeError as error:
        raise MalformedError(f"the sender wrote a string that is not UTF-8: {error}") from error
