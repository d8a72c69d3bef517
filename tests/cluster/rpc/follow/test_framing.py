"""The framing agrees with the library h2 in both roles, and rejects whatever is not HTTP/2."""

import random
import struct

import pytest
from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.settings import SettingCodes

from ottla.cluster.rpc.follow import framing
from ottla.cluster.rpc.follow.framing import MESSAGE_PREFIX, PREFACE, Framing, FramingError
from ottla.model.limits import GRPC_METADATA_BYTES_MAX, KIB

REQUEST = [(":method", "POST"), (":scheme", "http"), (":path", "/a/b"), (":authority", "x")]
RESPONSE = [(":status", "200")]
LONG = [("long", "x" * 40 * KIB)]
WINDOW_BYTES = 70 * KIB
MESSAGE_BYTES_MAX = 200 * KIB

both_roles = pytest.mark.parametrize("is_client", [True, False], ids=["client", "server"])


def frame(kind, payload=b"", *, flags=0, stream=0):
    return framing.FRAME_HEADER.pack(len(payload) << 8 | kind, flags, stream) + payload


def prefixed(message):
    return MESSAGE_PREFIX.pack(0, len(message)) + message


class Conversation:
    """Our end and h2's, with a call between them. Bytes arrive in pieces of any size."""

    def __init__(self, *, is_client, seed=0, headers=()):
        self.drawn = random.Random(seed)
        self.ours = Framing(
            is_client=is_client, window_bytes=WINDOW_BYTES, message_bytes_max=MESSAGE_BYTES_MAX
        )
        self.h2 = H2Connection(H2Configuration(client_side=not is_client, header_encoding="ascii"))
        self.h2.initiate_connection()
        self.events, self.sent_by_h2, self.unsent, self.taken = [], b"", b"", []
        self.exchange()
        if is_client:
            self.ours.send_headers([*REQUEST, *headers])
            self.exchange()
            self.h2.send_headers(1, [*RESPONSE, *headers])
        else:
            self.h2.send_headers(1, [*REQUEST, *headers], priority_weight=None if headers else 7)
            self.exchange()
            self.ours.send_headers([*RESPONSE, *headers])
        self.exchange()

    def exchange(self):
        while True:
            data = self.h2.data_to_send()
            self.sent_by_h2 += data
            while data:
                size = int(2 ** self.drawn.uniform(0, 15))
                self.ours.receive(data[:size])
                data = data[size:]
            if not self.ours.output:
                return
            self.events += self.h2.receive_data(b"".join(self.ours.output))
            self.ours.output.clear()

    def of_h2(self, kind):
        return [each for each in self.events if isinstance(each, kind)]

    def send_by_h2(self):
        """Send some of ``unsent`` in one frame, perhaps with padding."""
        padding = self.drawn.choice([None, 0, self.drawn.randrange(256)])
        room = min(self.h2.local_flow_control_window(1), self.h2.max_outbound_frame_size) - 256
        size = min(max(room, 0), int(2 ** self.drawn.uniform(0, 18)))
        if room > 0:
            self.h2.send_data(1, self.unsent[:size], pad_length=padding)
        self.unsent = self.unsent[size:]

    def take(self):
        while self.ours.messages:
            self.taken.append(bytes(self.ours.messages.popleft()))
        self.ours.replenish()

    def widen(self, size):
        for stream in (None, 1):
            self.h2.increment_flow_control_window(size, stream)

    def disturb(self):
        self.h2.ping(self.drawn.randbytes(8))
        # One at a time, because h2 attributes the acknowledgements to each setting separately.
        self.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: self.drawn.randrange(9_000)})


@both_roles
@pytest.mark.parametrize("seed", range(10))
def test_messages_survive_small_windows_padding_pings_and_split_frames(is_client, seed):
    talk = Conversation(is_client=is_client, seed=seed)
    drawn = talk.drawn
    messages = [drawn.randbytes(int(2 ** drawn.uniform(0, 17.5)) - 1) for _ in range(20)]
    expected = talk.unsent = b"".join(map(prefixed, messages))
    for message in messages:
        talk.ours.send(message)

    while talk.unsent or talk.ours.unsent or talk.ours.messages:
        talk.exchange()
        steps = [talk.send_by_h2, talk.take, lambda: talk.widen(drawn.randrange(1, 30_000))]
        drawn.choice([*steps, *steps, talk.disturb])()
        talk.exchange()

    assert talk.taken == messages
    assert b"".join(each.data for each in talk.of_h2(events.DataReceived)) == expected


@pytest.mark.extended
@both_roles
def test_long_headers_are_continued_in_both_directions(is_client):
    talk = Conversation(is_client=is_client, headers=LONG)

    (received,) = talk.of_h2(events.RequestReceived | events.ResponseReceived)
    assert talk.ours.headers[-1:] == received.headers[-1:] == LONG


@both_roles
def test_ping_is_returned(is_client):
    talk = Conversation(is_client=is_client)

    talk.h2.ping(b"12345678")
    talk.exchange()

    assert [each.ping_data for each in talk.of_h2(events.PingAckReceived)] == [b"12345678"]


@both_roles
def test_window_is_not_replenished_while_a_message_waits(is_client):
    talk = Conversation(is_client=is_client)
    talk.unsent = prefixed(bytes(KIB)) * 200

    for _ in range(1_000):
        talk.send_by_h2()
        talk.ours.replenish()
        talk.exchange()

    assert 0 < sum(map(len, talk.ours.messages)) <= WINDOW_BYTES


def test_trailers_end_the_call():
    talk = Conversation(is_client=True)

    talk.h2.send_headers(1, [("grpc-status", "9")], end_stream=True)
    talk.exchange()

    assert (talk.ours.has_ended, talk.ours.headers[-1]) == (True, ("grpc-status", "9"))


def test_server_ends_with_trailers_and_a_goaway_that_names_the_call():
    talk = Conversation(is_client=False)

    talk.ours.send_headers([("grpc-status", "0")], are_trailers=True)
    talk.ours.end()
    talk.exchange()

    trailers, _, goaway = talk.events[-3:]
    assert (trailers.headers, goaway.last_stream_id) == ([("grpc-status", "0")], 1)


@both_roles
def test_reset_ends_the_call(is_client):
    talk = Conversation(is_client=is_client)

    talk.h2.reset_stream(1, 8)
    talk.exchange()

    assert (talk.ours.has_ended, talk.ours.reset_code) == (True, 8)


@pytest.mark.parametrize(("last_stream", "has_ended"), [(0, True), (1, False), (2**31 - 1, False)])
def test_goaway_ends_only_a_call_that_the_server_will_not_finish(last_stream, has_ended):
    talk = Conversation(is_client=True)

    talk.h2.close_connection(last_stream_id=last_stream)
    talk.exchange()

    assert talk.ours.has_ended == has_ended


@both_roles
def test_frames_of_unknown_types_are_ignored(is_client):
    ours = Conversation(is_client=is_client).ours

    ours.receive(frame(0xC8, b"future") + frame(framing.DATA, prefixed(b"hello"), stream=1))

    assert list(ours.messages) == [b"hello"]


def data(payload, flags=0, stream=1):
    return frame(framing.DATA, payload, flags=flags, stream=stream)


def setting(number, value):
    return frame(framing.SETTINGS, struct.pack(">HI", number, value))


OPEN_TRAILERS = frame(framing.HEADERS, flags=framing.END_STREAM, stream=1)
VIOLATIONS = {
    "is compressed": data(b"\1\0\0\0\0"),
    "a message has": data(MESSAGE_PREFIX.pack(0, MESSAGE_BYTES_MAX + 1)),
    "exceeds the window": data(prefixed(bytes(8 * KIB))) * 9,
    "padding is longer": data(b"\5abcd", framing.PADDED),
    "stream 3 has data": data(b"", stream=3),
    "stream 3 is not": frame(framing.RST_STREAM, bytes(4), stream=3),
    "cannot grow by 0": frame(framing.WINDOW_UPDATE, bytes(4)),
    "cannot grow by 2147483647": frame(framing.WINDOW_UPDATE, b"\x7f\xff\xff\xff", stream=1),
    "3 bytes instead of 4": frame(framing.WINDOW_UPDATE, bytes(3)),
    "a ping has 7": frame(framing.PING, bytes(7)),
    "belongs to stream 1": frame(framing.PING, bytes(8), stream=1),
    "settings cannot have 5": frame(framing.SETTINGS, bytes(5)),
    "a window cannot have": setting(4, 2**31),
    "cannot be limited to 1": setting(5, 1),
    "has only 7 bytes": frame(framing.GOAWAY, bytes(7)),
    "a push was promised": frame(framing.PUSH_PROMISE, bytes(4), stream=1),
    "do not end their stream": frame(framing.HEADERS, flags=framing.END_HEADERS, stream=1),
    "type 9 is out of place": frame(framing.CONTINUATION, stream=1),
    "type 0 is out of place": OPEN_TRAILERS + data(b""),
    "cannot be decoded": frame(framing.HEADERS, b"\xff\x7f", flags=5, stream=1),
    f"more than {GRPC_METADATA_BYTES_MAX}": OPEN_TRAILERS
    + frame(framing.CONTINUATION, bytes(16 * KIB), stream=1) * 5,
}


@both_roles
@pytest.mark.parametrize("reason", VIOLATIONS)
def test_violation_is_named(is_client, reason):
    with pytest.raises(FramingError, match=reason):
        Conversation(is_client=is_client).ours.receive(VIOLATIONS[reason])


def test_server_rejects_a_large_frame_by_its_header():
    with pytest.raises(FramingError, match="the limit is 16384"):
        Conversation(is_client=False).ours.receive(data(bytes(16 * KIB + 1))[:9])


@both_roles
@pytest.mark.parametrize("start", [b"HTTP/1.1 400 Bad Request", PREFACE + data(b"")])
def test_connection_must_start_with_settings(is_client, start):
    ours = Framing(is_client=is_client, window_bytes=WINDOW_BYTES, message_bytes_max=KIB)

    with pytest.raises(FramingError, match="the connection starts with"):
        ours.receive(start)


@pytest.mark.extended
@both_roles
def test_damaged_conversations_raise_only_framing_errors(is_client):
    talk = Conversation(is_client=is_client)
    talk.unsent = prefixed(b"hello") * 5
    for step in (talk.send_by_h2, talk.disturb, lambda: talk.widen(9), talk.send_by_h2):
        step()
    talk.h2.send_headers(1, [("grpc-status", "0")], end_stream=True)
    talk.exchange()
    drawn, rejected = random.Random(1), 0

    for _ in range(3_000):
        damaged = bytearray(talk.sent_by_h2)
        for _ in range(drawn.randint(1, 3)):
            at = drawn.randrange(len(PREFACE) * (not is_client), len(damaged))
            damaged[at : at + drawn.choice([0, 1, 1, 1, 9])] = drawn.choice(
                [b"", drawn.randbytes(1), bytes([drawn.randrange(10)])]
            )
        ours = Framing(is_client=is_client, window_bytes=WINDOW_BYTES, message_bytes_max=KIB)
        if is_client:
            ours.send_headers(REQUEST)
        try:
            ours.receive(bytes(damaged))
        except FramingError:
            rejected += 1

    assert 300 < rejected < 3_000
