"""The port's parser agrees with h11, an independent one, about where requests begin and end.

Whatever it accepts, h11 reads in the same way. It also accepts every well-formed request, however
the bytes are divided.
"""

import random
import re

import h11
import pytest

from ottla.broker.http.port.parsing import (
    HTTP_REQUEST_BYTES_MAX,
    MalformedRequestError,
    RequestParser,
)

SEEDS = range(1_000)
SMUGGLED = b"GET /smuggled HTTP/1.1\r\nHost: x\r\n\r\n"
CHUNKED = b"PUT /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
BODIES = [b"", b"x", b"\r\n", b"\n\n\r\n\r\n", b"0\r\n\r\n", SMUGGLED, bytes(range(256))]
HEADERS = [
    *(b"Accept: */*", b"accept:a, b \t", b"Empty:", b"Blank: \t", b"Name: caf\xc3\xa9"),
    *(b"Connection: keep-alive", b"Connection: TE, Close", b"Connection: close\t"),
    *(b"Expect: 100-Continue", b"Proxy-Connection: close", b"Upgrade: h2c"),
    b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c",
]
ODD_HEADERS = [
    *(b"Host: y", b"A : b", b" A: b", b"A: b\r\n c", b"A: b\rC: d", b"A: \0", b": b", b"A"),
    *(b"Content-Length: " + each for each in (b"1", b"+1", b"-1", b"0x1", b"1, 1", b"1 1", b"")),
    *(b"Content-Length: " + b"9" * 30, b"Content-Length: " + b"0" * 5000, b"Content-Length : 1"),
    *(
        b"Transfer-Encoding: " + each
        for each in (b"chunked", b"gzip, chunked", b"chunked, chunked", b"identity", b"", b"\vx")
    ),
]
ODD_LINES = [
    *(b"GET /", b"GET  / HTTP/1.1", b"GET /  HTTP/1.1", b"GET / RTSP/1.0", b"GET / HTTP/2.0"),
    *(b"GET /\xc3\xa9 HTTP/1.1", b"GET /\t HTTP/1.1", b"PRI * HTTP/2.0"),
    *(b"CONNECT x:1 HTTP/1.1", b"get / HTTP/1.1", b"GET / HTTP/1.1 ", b"GET / HTTP/0.9"),
]
NOISE = [b"", b" ", b"\t", b"\r", b"\n", b"\r\n", b"\0", b"\v", b"\x7f", b":", b";", b",", b"0"]


def generated_request(draw, *, is_odd):
    method = draw.choice([b"GET", b"POST", b"PUT", b"DELETE", b"HEAD", b"OPTIONS", b"PATCH"])
    target = draw.choice([b"/", b"/a/b%2F?c=d&e", b'/"{|}"?[]', b"//a#b", b"*"])
    target = b"http://x/a" if draw.random() < 0.1 and not is_odd else target
    line = b"%s %s HTTP/1.%d" % (method, target, draw.random() < 0.9)
    headers, body = [b"Host: x", *draw.sample(HEADERS, draw.randrange(3))], b""
    if (framing := draw.random()) < 0.4:
        body = draw.choice(BODIES)
        headers.append(draw.choice([b"Content-Length: %d", b"content-length:0%d "]) % len(body))
    elif framing < 0.8:
        headers.append(draw.choice([b"Transfer-Encoding: chunked", b"transfer-encoding:Chunked "]))
        for chunk in draw.choices(BODIES[1:], k=draw.randrange(4)):
            extension = draw.choice([b"", b";a", b';a="b c"'])
            body += b"%X%s\r\n%s\r\n" % (len(chunk), extension, chunk)
        trailers = [b"", b"Authorization: late\r\n", b"Connection: close\r\n"]
        body += b"0\r\n%s\r\n" % draw.choice(trailers)
    if is_odd:
        line = draw.choice(ODD_LINES) if draw.random() < 0.15 else line
        headers = headers[draw.random() < 0.1 :] + draw.sample(ODD_HEADERS, draw.random() < 0.4)
    draw.shuffle(headers)
    head = b"\r\n".join([line, *headers, b"", b""])
    sent = (head.replace(b"\r\n", b"\n") if draw.random() < 0.1 else head) + body
    if is_odd and draw.random() < 0.6:
        at = draw.randrange(len(sent))
        sent = sent[:at] + draw.choice(NOISE) + sent[at + draw.randrange(2) :]
    return sent


def generated_parts(seed, *, is_odd):
    draw = random.Random(seed)
    sent = b"".join(generated_request(draw, is_odd=is_odd) for _ in range(3))
    size = draw.choice([1, 2, 3, 7, 50, len(sent)])
    return [sent[start : start + size] for start in range(0, len(sent), size)]


def without_empty_lines(sent):
    """Unlike h11, the port ignores those before a request."""
    return re.sub(rb"\A(\r?\n)+", b"", sent)


def read_by_h11(parts):
    connection, requests = h11.Connection(h11.SERVER), []
    connection.receive_data(without_empty_lines(b"".join(parts)))
    try:
        while isinstance(head := connection.next_event(), h11.Request):
            body, expects = b"", connection.they_are_waiting_for_100_continue
            while isinstance(event := connection.next_event(), h11.Data):
                body += event.data
            if not isinstance(event, h11.EndOfMessage):
                break
            target = head.target.removeprefix(b"http://x")
            requests.append((head.method, target, comparable(head.headers), expects, body))
            connection.send(h11.Response(status_code=404, headers=[("Content-Length", "0")]))
            connection.send(h11.EndOfMessage())
            if connection.our_state is not h11.DONE:
                break
            rest, connection = connection.trailing_data[0], h11.Connection(h11.SERVER)
            connection.receive_data(without_empty_lines(rest))
    except h11.RemoteProtocolError:
        pass
    return requests


def read_by_port(parts):
    parser, requests, head, body = RequestParser(), [], None, b""
    try:
        for part in parts:
            parser.receive(part)
            while head := head or parser.next_head():
                while data := parser.next_body_part():
                    body += data
                if parser.has_more_body:
                    break
                headers = comparable(head.headers)
                requests.append((head.method, head.target, headers, head.expects_continue, body))
                if not head.keeps_alive:
                    return requests
                head, body = None, b""
    except MalformedRequestError:
        pass
    return requests


def comparable(headers):
    return sorted((name, value.lower()) for name, value in headers)


def status_of(sent):
    parser = RequestParser()
    with pytest.raises(MalformedRequestError) as raised:  # noqa: PT012
        parser.receive(sent)
        parser.next_head()
        parser.next_body_part()
    return raised.value.http_status


@pytest.mark.extended
def test_well_formed_requests_are_read_as_h11_reads_them():
    for seed in SEEDS:
        parts = generated_parts(seed, is_odd=False)
        assert read_by_port(parts) == read_by_h11(parts) != [], (seed, b"".join(parts))


def test_odd_request_is_rejected_or_read_as_h11_reads_it():
    accepted = 0
    for seed in SEEDS:
        parts = generated_parts(seed, is_odd=True)
        read, expected = read_by_port(parts), read_by_h11(parts)
        assert read == expected[: len(read)], (seed, b"".join(parts))
        accepted += len(read)
    assert accepted > len(SEEDS) // 10


@pytest.mark.parametrize(
    ("sent", "status"),
    [
        (b"\x16\x03\x01", 400),
        (b"GET / HTTP/1.1\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: gzip, chunked\r\n\r\n", 501),
        (b"GET / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: gzip\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked, gzip\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\nHost: a b\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\nHost : x\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\nHost: x\r\nA: b\r\n c\r\n\r\n", 400),
        (b"BREW / HTTP/1.1\r\nHost: x\r\n\r\n", 501),
        (b"GET /%s", 414),
        (b"\r\n" * 9 + b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\nHost: x\r\nA: %s", 431),
        (b"GET / HTTP/1.1\r\nHost: x\r\nA: %s\r\n\r\n", 431),
        (b"PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1;%s", 431),
        (b"PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: %s", 431),
    ],
)
def test_rejected_request_has_the_status_for_its_fault(sent, status):
    assert status_of(sent.replace(b"%s", b"a" * HTTP_REQUEST_BYTES_MAX)) == status


@pytest.mark.parametrize(
    "sent",
    [
        pytest.param(b"\r\n\nPUT /a HTTP/1.1\r\n%sb", id="2.2, empty lines before a request"),
        pytest.param(b"PUT /a HTTP/1.1\nHost: x\nContent-Length: 1\n\nb", id="2.2, bare LF"),
        pytest.param(b"PUT /a HTTP/1.2\r\n%sb", id="2.3, a later minor version"),
        pytest.param(b"PUT http://x/a HTTP/1.1\r\n%sb", id="3.2.2, absolute form"),
        pytest.param(b"PUT /a HTTP/1.1\r\nHost:\r\nContent-Length:\t1 \r\n\r\nb", id="5.1, spaces"),
        pytest.param(
            CHUNKED + b"1 ;a=b\r\nb\r\n0\r\n\r\n", id="7.1.1, a space before an extension"
        ),
        pytest.param(CHUNKED + b"001\r\nb\r\n000\r\nA: b\r\n\r\n", id="7.1.2, zeros and trailers"),
    ],
)
@pytest.mark.parametrize("size", [1, 1_000])
def test_what_rfc_9112_tells_a_server_to_tolerate_is_read(sent, size):
    sent = 2 * sent.replace(b"%s", b"Host: x\r\nContent-Length: 1\r\n\r\n")

    read = read_by_port([sent[start : start + size] for start in range(0, len(sent), size)])

    assert [(method, target, body) for method, target, _, _, body in read] == [
        (b"PUT", b"/a", b"b")
    ] * 2


@pytest.mark.parametrize("target", ["/?key=café", "/?key=a b"])
def test_target_that_is_not_encoded_gets_a_hint(target):
    parser = RequestParser()
    parser.receive(f"GET {target} HTTP/1.1\r\nHost: x\r\n\r\n".encode())

    with pytest.raises(MalformedRequestError, match="encode it"):
        parser.next_head()


def test_head_may_be_as_large_as_its_limit():
    empty = b"GET /%s HTTP/1.1\r\nHost: x\r\n\r\n"
    largest = empty % (b"a" * (HTTP_REQUEST_BYTES_MAX - len(empty % b"")))

    assert len(read_by_port([largest + largest])) == 2


def test_framing_of_many_small_chunks_does_not_count_towards_the_limit():
    head = b"PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"

    ((*_, body),) = read_by_port([head, b"1\r\nx\r\n" * 30_000, b"0\r\n\r\n"])

    assert body == b"x" * 30_000
