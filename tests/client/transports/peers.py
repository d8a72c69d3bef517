"""What a transport may find at an address: a broker's gRPC server, or any HTTP/2 server."""

import asyncio
import struct
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

import grpc
from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.exceptions import StreamClosedError
from h2.settings import SettingCodes, Settings
from hyperframe.frame import GoAwayFrame

from ottla.broker.grpc.server import _OPTIONS
from ottla.common.grpc.windows import fixed_window
from ottla.model.limits import REQUEST_BYTES_MAX
from ottla.model.memory_budget import GRPC_STREAM_WINDOW_BYTES_MAX
from tests.client.transports.links import Listener

GRPC_HEADERS = [(":status", "200"), ("content-type", "application/grpc")]


def framed(message):
    return struct.pack(">BI", 0, len(message)) + message


@asynccontextmanager
async def grpc_server(credentials=None):
    """Yield the port of a server with a broker's options, such as those for pings."""

    async def echo(request, _):
        return request

    async def count(request, _):
        return b"%d" % len(request)

    async def fill(request, _):
        return bytes(int(request))

    async def hang(*_):
        await asyncio.Event().wait()

    async def greet(requests, _):
        yield b"hello"
        async for request in requests:
            yield request

    unary = {each.__name__: each for each in (echo, count, fill, hang)}
    handlers = {name: grpc.unary_unary_rpc_method_handler(each) for name, each in unary.items()}
    handlers["greet"] = grpc.stream_stream_rpc_method_handler(greet)
    server = grpc.aio.server(
        handlers=[grpc.method_handlers_generic_handler("test", handlers)],
        options=[
            *_OPTIONS,
            ("grpc.max_receive_message_length", REQUEST_BYTES_MAX),
            *fixed_window(GRPC_STREAM_WINDOW_BYTES_MAX),
        ],
    )
    place = "127.0.0.1:0"
    port = (
        server.add_secure_port(place, credentials)
        if credentials
        else server.add_insecure_port(place)
    )
    await server.start()
    try:
        yield port
    finally:
        await server.stop(None)


@dataclass
class Request:
    """A request to an :class:`Http2Server`, with the means to respond."""

    http: H2Connection
    writer: asyncio.StreamWriter
    id: int
    headers: dict
    body: bytearray = field(default_factory=bytearray)

    def respond(self, headers=GRPC_HEADERS, frames=(), trailers=(("grpc-status", "0"),)):
        with suppress(StreamClosedError):
            self.http.send_headers(self.id, headers, end_stream=not frames and not trailers)
            for number, frame in enumerate(frames, 1):
                self.http.send_data(self.id, frame, number == len(frames) and not trailers)
            if trailers:
                self.http.send_headers(self.id, trailers, end_stream=True)
        self._flush()

    def echo(self):
        self.respond(frames=[bytes(self.body)])

    def reset(self, code):
        self.http.reset_stream(self.id, code)
        self._flush()

    def go_away(self, last_id, code=0, text=b""):
        """Unlike h2's own GOAWAY, this lets the server finish its calls."""
        frame = GoAwayFrame(last_stream_id=last_id, error_code=code, additional_data=text)
        self.writer.write(frame.serialize())

    def _flush(self):
        self.writer.write(self.http.data_to_send())


class Http2Server(Listener):
    """Calls ``handle`` with each complete request."""

    def __init__(self, handle=Request.echo, *, streams_max=100, window_bytes=65_535, **place):
        super().__init__(**place)
        self.requests = []
        self.resets = []
        self.pings = 0
        self._handle = handle
        self._settings = {
            SettingCodes.MAX_CONCURRENT_STREAMS: streams_max,
            SettingCodes.INITIAL_WINDOW_SIZE: window_bytes,
        }

    async def serve(self, reader, writer):
        http, requests = (
            H2Connection(H2Configuration(client_side=False, header_encoding="utf-8")),
            {},
        )
        http.local_settings = Settings(client=False, initial_values=self._settings)
        http.initiate_connection()
        writer.write(http.data_to_send())
        while data := await reader.read(65_536):
            for event in http.receive_data(data):
                match event:
                    case events.RequestReceived(stream_id=number):
                        requests[number] = Request(http, writer, number, dict(event.headers))
                    case events.DataReceived(stream_id=number):
                        requests[number].body += event.data
                        http.acknowledge_received_data(event.flow_controlled_length, number)
                    case events.StreamEnded(stream_id=number):
                        self.requests.append(requests[number])
                        self._handle(requests[number])
                    case events.StreamReset():
                        self.resets.append(event.error_code)
                    case events.PingReceived():
                        self.pings += 1
            writer.write(http.data_to_send())
