"""One gRPC connection as a proxy sees it, without any I/O.

Frames are forwarded unchanged, and the proxy only follows the boundaries of messages. A message
that a fault may apply to is held until it is complete, and then forwarded in another form
(:mod:`ottla.testing.grpc_methods`) or not at all.

Flow control stays between client and broker. When the proxy holds bytes, it grants their sender as
many itself, and subtracts what it forwards instead from the receiver's next window updates.

Brokers push fetched records without a request for each response. So refusing fetches resets the
open streams, and the client's next attempt is refused. Anything but plaintext HTTP/2, such as TLS,
is forwarded unchanged.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final

from ottla.testing import grpc_methods, http2
from ottla.testing.conversation import Sides
from ottla.testing.faults import Faults, Order, Refused, RequestOutcome
from ottla.testing.grpc_methods import METHODS, Method
from ottla.testing.http2 import Frame
from ottla.testing.kafka_names import api_name, error_name

_PREFIX_BYTES: Final = 5
"""Of a gRPC message: whether it is compressed, and its size."""

_ANNOUNCEMENT_BYTES_MAX: Final = 8
"""A smaller message of a produce stream announces the next request, and is not one itself."""

_INTERNAL_ERROR: Final = (2).to_bytes(4)
_CANCEL: Final = (8).to_bytes(4)


@dataclass(slots=True)
class _Message:
    """The message that is arriving in one direction of a call."""

    is_held: bool
    is_kept: bool
    """Whether its content is collected; a held message always is."""
    content: bytearray = field(default_factory=bytearray)
    """At least the prefix."""
    arrived_bytes: int = 0

    @property
    def missing_bytes(self) -> int:
        if self.arrived_bytes < _PREFIX_BYTES:
            return _PREFIX_BYTES - self.arrived_bytes
        return _PREFIX_BYTES + int.from_bytes(self.content[1:_PREFIX_BYTES]) - self.arrived_bytes

    @property
    def body(self) -> bytes:
        return bytes(self.content[_PREFIX_BYTES:])

    def take(self, piece: bytes) -> None:
        if self.is_kept or self.arrived_bytes < _PREFIX_BYTES:
            self.content += piece
        self.arrived_bytes += len(piece)


@dataclass(slots=True)
class _Call:
    stream_id: int
    method: Method
    marked: int = 0
    """Refused partitions that the broker has not rejected yet."""
    lost: int | None = None
    """The correlation id of the request whose response is to be lost."""
    reset_by: Order | None = None
    """The order for pushed responses that was in force when the call began."""


class _Direction:
    """The frames from one side to the other."""

    def __init__(self, send: Callable[[bytes], None]) -> None:
        self.reader = http2.FrameReader()
        self.messages: dict[int, _Message] = {}
        self.granted: Counter[int] = Counter()
        """By stream: forwarded bytes for which the proxy has already granted the sender credit."""
        self._send = send
        self._block: list[Frame] = []

    def send(self, frame: Frame) -> None:
        self._send(frame.encode())

    def whole_block(self, frame: Frame) -> list[Frame]:
        """Collect a header block, between whose frames nothing may be inserted."""
        self._block.append(frame)
        if not frame.flags & http2.END_HEADERS:
            return []
        frames, self._block = self._block, []
        return frames


class GrpcConversation:
    """See the top of this module."""

    def __init__(self, faults: Faults, sides: Sides) -> None:
        self._faults = faults
        self._sides = sides
        self._requests = _Direction(sides.to_broker)
        self._responses = _Direction(sides.to_client)
        self._paths = http2.PathReader()
        self._calls: dict[int, _Call] = {}
        self._preface_left = http2.PREFACE
        self._is_foreign = False
        self._early = b""
        """What the broker sent before the client's protocol was known."""

    def from_client(self, chunk: bytes) -> None:
        """Take what the client sent."""
        if self._preface_left and not self._is_foreign:
            start = chunk[: len(self._preface_left)]
            self._is_foreign = not self._preface_left.startswith(start)
            self._preface_left = b"" if self._is_foreign else self._preface_left[len(start) :]
            self._sides.to_broker(start)
            chunk = chunk[len(start) :]
            if not self._preface_left:
                self.from_broker(self._early)
        if self._is_foreign:
            self._sides.to_broker(chunk)
            return
        for frame in self._requests.reader.read(chunk):
            self._take(frame, self._requests, self._responses)

    def from_broker(self, chunk: bytes) -> None:
        """Take what the broker sent."""
        if self._preface_left:
            self._early += chunk  # only its settings: it waits for the client
        elif self._is_foreign:
            self._sides.to_client(chunk)
        else:
            for frame in self._responses.reader.read(chunk):
                self._take(frame, self._responses, self._requests)

    def follow_faults(self) -> None:
        """Reset the streams whose pushed responses are now to be refused."""
        for call in list(self._calls.values()):
            order = self._order(call.method.pushes, RequestOutcome.REFUSE)
            if order is not None and order is not call.reset_by:
                self._end(call, Frame(http2.RST_STREAM, 0, call.stream_id, _INTERNAL_ERROR))

    # --- Frames ---

    def _take(self, frame: Frame, way: _Direction, back: _Direction) -> None:
        call = self._calls.get(frame.stream_id)
        if frame.type in (http2.HEADERS, http2.CONTINUATION):
            if frames := way.whole_block(frame):
                self._take_headers(frames, way)
        elif frame.type == http2.WINDOW_UPDATE:
            increment = int.from_bytes(frame.payload)
            settled = min(increment, back.granted[frame.stream_id])
            if settled:
                back.granted[frame.stream_id] -= settled
            if increment > settled:
                way.send(frame._replace(payload=(increment - settled).to_bytes(4)))
        elif frame.type == http2.DATA and call is not None:
            self._take_data(frame, call, way, back)
        else:
            if frame.type == http2.RST_STREAM:
                self._forget(frame.stream_id)
            way.send(frame)

    def _take_headers(self, frames: list[Frame], way: _Direction) -> None:
        first = frames[0]
        if way is self._requests:
            has_extras = first.flags & (http2.PADDED | http2.PRIORITY)
            block = b"" if has_extras else b"".join(each.payload for each in frames)
            if (method := METHODS.get(self._paths.path_in(block))) is not None:
                order = self._order(method.pushes, RequestOutcome.REFUSE)
                self._calls[first.stream_id] = _Call(first.stream_id, method, reset_by=order)
        elif first.flags & http2.END_STREAM:
            call = self._calls.get(first.stream_id)
            if call is not None and call.lost is not None:
                self._hang_up()
            self._forget(first.stream_id)
        for frame in frames:
            way.send(frame)

    def _take_data(self, frame: Frame, call: _Call, way: _Direction, back: _Direction) -> None:
        stream_id, payload = frame.stream_id, frame.payload
        forwarded, position, is_changed = bytearray(), 0, False
        while position < len(payload) and stream_id in self._calls:
            message = way.messages.get(stream_id) or self._begin(call, way)
            piece = payload[position : position + message.missing_bytes]
            position += len(piece)
            message.take(piece)
            is_changed |= message.is_held
            if not message.is_held:
                forwarded += piece
            if not message.missing_bytes:
                del way.messages[stream_id]
                decide = self._take_request if way is self._requests else self._take_response
                content = decide(call, message)
                forwarded += content if message.is_held else b""
        if not is_changed:
            way.send(frame)
            return
        is_open = stream_id in self._calls
        for each in (0, stream_id) if is_open else (0,):
            back.send(Frame(http2.WINDOW_UPDATE, 0, each, len(payload).to_bytes(4)))
            way.granted[each] += len(forwarded) if is_open else 0
        if is_open:
            size = http2.PAYLOAD_BYTES_MAX
            for start in range(0, len(forwarded), size):
                way.send(Frame(http2.DATA, 0, stream_id, bytes(forwarded[start : start + size])))
            if frame.flags & http2.END_STREAM:
                way.send(frame._replace(payload=b""))

    # --- Messages ---

    def _begin(self, call: _Call, way: _Direction) -> _Message:
        method = call.method
        if way is self._requests:
            is_held = any(self._order(each, RequestOutcome.REFUSE) for each in method.parts)
            loses = any(self._order(each, RequestOutcome.LOSE) for each in method.parts)
            is_kept = is_held or loses or method.pushes is not None
        else:
            loses = self._order(method.pushes, RequestOutcome.LOSE) is not None
            is_held = is_kept = loses or call.marked > 0 or call.lost is not None
        message = way.messages[call.stream_id] = _Message(is_held, is_kept)
        return message

    def _take_request(self, call: _Call, message: _Message) -> bytes:
        """Count a request and apply its order; return what to forward if it was held."""
        method, marked = call.method, call.marked
        is_decoded = message.is_kept and method.messages is not None and not message.content[0]
        request = method.request(message.body) if is_decoded else None
        is_announcement = method.is_stream and (
            message.arrived_bytes <= _PREFIX_BYTES + _ANNOUNCEMENT_BYTES_MAX
        )
        for api_key, name in method.parts.items():
            is_about = getattr(request, name) if is_decoded and method.is_stream else True
            if is_about and (is_decoded or not is_announcement):
                self._faults.requests[api_key] += 1
                self._apply(call, api_key, message, request)
        return _framed(request) if call.marked > marked else bytes(message.content)

    def _apply(self, call: _Call, api_key: int, message: _Message, request: Any) -> None:  # noqa: ANN401
        method, order = call.method, self._faults.order_for(api_key)
        if order is None or not message.is_kept:
            return
        if order.fate is RequestOutcome.LOSE:
            if api_key == method.pushes or call.lost is not None:
                return
            call.lost = getattr(request, "correlation_id", 0)
        elif not message.is_held:
            return
        else:
            partitions = getattr(request, method.parts[api_key], None)
            if method.fails_whole(api_key, order.error_code) or not partitions:
                block = http2.header_block(grpc_methods.failure_headers(order.error_code))
                flags = http2.END_HEADERS | http2.END_STREAM
                self._end(call, Frame(http2.HEADERS, flags, call.stream_id, block))
            else:
                grpc_methods.mark(partitions, order.error_code)
                call.marked += len(partitions)
                if hasattr(request, "lock_grace_ms"):
                    request.lock_grace_ms = 0  # The broker still has the locks; let them expire.
            self._faults.note_refused(Refused(api_name(api_key), error_name(order.error_code)))
        self._faults.carried_out(api_key, order)

    def _take_response(self, call: _Call, message: _Message) -> bytes:
        """Return what to forward of a response that was held."""
        method = call.method
        if not message.is_held:
            return b""
        if call.lost is not None and not method.is_stream:
            self._hang_up()
            return b""
        response = method.response(message.body)
        order = self._order(method.pushes, RequestOutcome.LOSE)
        if order is not None and method.pushes is not None and response.partitions:
            self._faults.carried_out(method.pushes, order)
            self._hang_up()
        elif call.lost is not None and grpc_methods.answers(response, call.lost):
            self._hang_up()
        elif call.marked and (count := grpc_methods.unmark(response)):
            call.marked -= count
            return _framed(response)
        return bytes(message.content)

    # --- Ends ---

    def _order(self, api_key: int | None, fate: RequestOutcome) -> Order | None:
        order = None if api_key is None else self._faults.order_for(api_key)
        return order if order is not None and order.fate is fate else None

    def _end(self, call: _Call, to_client: Frame) -> None:
        self._requests.send(Frame(http2.RST_STREAM, 0, call.stream_id, _CANCEL))
        self._responses.send(to_client)
        self._forget(call.stream_id)

    def _hang_up(self) -> None:
        self._calls.clear()
        self._sides.hang_up()

    def _forget(self, stream_id: int) -> None:
        self._calls.pop(stream_id, None)
        for way in (self._requests, self._responses):
            way.messages.pop(stream_id, None)
            way.granted.pop(stream_id, None)


def _framed(message: Any) -> bytes:  # noqa: ANN401 -- any message
    content: bytes = message.SerializeToString()
    return b"\x00" + len(content).to_bytes(4) + content
