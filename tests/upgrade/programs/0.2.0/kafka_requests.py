"""Send every version of every Kafka request that 0.2.0 added. Prints each that got a response.

Messages are written and read by a layout: ``b h i q`` are integers as in ``struct``, ``s`` is a
string, ``y`` bytes, ``u`` a UUID, ``I`` and ``S`` arrays of ``i`` and ``s``, and ``[...]`` an array
of structures.
"""

import io
import socket
import struct

from harness import WITH_RULES, broker, until

from ottla.client import NewTopic
from ottla.client.blocking import Admin

FLEXIBLE_FROM = {10: 3, 17: 9, 18: 3, 22: 2, 24: 3, 25: 3, 26: 3, 27: 1, 28: 3, 29: 2, 30: 2, 31: 2, 36: 2, 42: 2}
RETRIABLE = {14, 15, 16, 51}


def fields(layout):
    depth, start = 0, 0
    for end, letter in enumerate(layout, 1):
        depth += (letter == "[") - (letter == "]")
        if not depth:
            yield layout[start:end]
            start = end


def write(layout, values, flexible):
    def length(count, form):
        assert count < 127
        return bytes([count + 1]) if flexible else struct.pack(form, count)

    def one(field, value):
        if field in "bhiq":
            return struct.pack(">" + field, value)
        if field == "u":
            return value
        if field in "sy":
            data = value.encode() if isinstance(value, str) else value
            return length(-1 if data is None else len(data), ">h" if field == "s" else ">i") + (data or b"")
        items = [one(field.lower(), v) if field in "IS" else write(field[1:-1], v, flexible) for v in value]
        return length(len(items), ">i") + b"".join(items)

    return b"".join(one(*pair) for pair in zip(fields(layout), values, strict=True)) + b"\0" * flexible


def read(layout, stream, flexible):
    def number(form):
        return struct.unpack(">" + form, stream.read(struct.calcsize(">" + form)))[0]

    def varint():
        byte = stream.read(1)[0]
        return byte if byte < 128 else byte - 128 + 128 * varint()

    def one(field):
        if field in "bhiq":
            return number(field)
        if field == "u":
            return stream.read(16)
        count = varint() - 1 if flexible else number("h" if field == "s" else "i")
        if field in "sy":
            data = stream.read(max(count, 0))
            return data.decode() if field == "s" else data
        return [one(field.lower()) if field in "IS" else read(field[1:-1], stream, flexible) for _ in range(count)]

    values = [one(field) for field in fields(layout)]
    for _ in range(varint() if flexible else 0):
        varint()
        stream.read(varint())
    return values


class Connection:
    def __init__(self, address):
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)), timeout=60)
        self.stream = self.socket.makefile("rb")

    def ask(self, key, version, layout, values, response_layout):
        flexible = version >= FLEXIBLE_FROM.get(key, 0)
        frame = struct.pack(">hhih", key, version, 1, -1) + b"\0" * flexible + write(layout, values, flexible)
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        body = io.BytesIO(self.stream.read(struct.unpack(">i", self.stream.read(4))[0]))
        body.read(4 + (flexible and key != 18))
        response = read(response_layout, body, flexible)
        assert not body.read(), (key, version, response)
        print(f"{key} version {version}")
        return response

    def log_in(self, version):
        error, mechanisms = self.ask(17, 1, "s", ["PLAIN"], "hS")
        assert error == 0 and "PLAIN" in mechanisms
        assert self.ask(36, version, "y", [b"\0ann\0secret"], "hsy" + "q" * (version >= 1))[0] == 0


def succeeds(ask, error_of=lambda response: response[1]):
    def attempt():
        response = ask()
        assert error_of(response) in {0, *RETRIABLE}, response
        return not error_of(response) and response

    return until(attempt)


def of_partition(response):
    return response[-1][0][1][0][1]


def transact(ask, version, topic_id):
    """Run one transaction, with each request in this version or in its highest one."""
    _, _, *producer = succeeds(lambda: ask(22, 1, "si", ["raw", 50_000], "ihqh"))
    named = ["raw", *producer]
    succeeds(lambda: ask(24, min(version, 3), "sqh[sI]", [*named, [["web", [0]]]], "i[s[ih]]"), of_partition)
    succeeds(lambda: ask(25, min(version, 4), "sqhs", [*named, "g"], "ih"))
    topic, name = ("u", topic_id) if version >= 6 else ("s", "web")
    member = [-1, "", None] * (version >= 3)
    partition = [0, version + 1, *[-1] * (version >= 2), None]
    layout = f"ssqh{'iss' * (version >= 3)}[{topic}[iq{'i' * (version >= 2)}s]]"
    values = ["raw", "g", *producer, *member, [[name, [partition]]]]
    succeeds(lambda: ask(28, version, layout, values, f"i[{topic}[ih]]"), of_partition)
    _, ((error, _, state, timeout_ms, _, *found, _),) = ask(65, 0, "S", [["raw"]], "i[hssiqqh[sI]]")
    assert (error, state, timeout_ms, found) == (0, "Ongoing", 50_000, producer)
    listing = min(version, 2)
    filters = [["Ongoing"], [], -1, "r.*"][: 2 + listing]
    assert ask(66, listing, "SIqs"[: 2 + listing], filters, "ihS[sqs]")[3] == [["raw", producer[0], "Ongoing"]]
    succeeds(lambda: ask(26, min(version, 5), "sqhb", [*named, 1], "ih" + "qh" * (version >= 5)))


def control_access(ask):
    rule = [2, "web", 3, "User:bob", "*", 3, 3]
    for version in (1, 2, 3):
        assert ask(30, version, "[bsbssbb]", [[rule]], "i[hs]")[1][0][0] == 0
        assert ask(29, version, "bsbssbb", rule, "ihs[bsb[ssbb]]")[3] == [[*rule[:3], [rule[3:]]]]
        assert ask(31, version, "[bsbssbb]", [[rule]], "i[hs[hsbsbssbb]]")[1][0][2][0][2:] == rule
    upsertion = ["bob", 1, 4096, b"salt" * 4, bytes(32)]
    assert ask(51, 0, "[sb][sbiyy]", [[], [upsertion]], "i[shs]")[1][0][:2] == ["bob", 0]
    assert ask(50, 0, "[s]", [[["bob"]]], "ihs[shs[bi]]")[3][0][3] == [[1, 4096]]


def main(admin, address):
    admin.create_topics([NewTopic("web", 1, 1)])
    admin.set_password("ann", "secret")
    (topic,) = admin.describe_topics(["web"])
    topic_id = getattr(topic.topic_id, "bytes", topic.topic_id)
    for version in range(3):
        connection = Connection(address)
        assert connection.ask(18, 5, "sssi", ["program", "1", None, -1], "h[hhh]i")[0] == 0
        connection.log_in(version)
    ask = connection.ask
    for key, kind in (("g", 0), ("raw", 1)):
        succeeds(lambda: ask(10, 1, "sb", [key, kind], "ihsisi"))
    for version in range(7):
        transact(ask, version, topic_id)
        until(lambda: [at.offset for at in admin.group_offsets("g").values()] == [version + 1])
    for version in (1, 2):
        marker = [77, 0, 0, [["web", [0]]], 0, *[0] * (version - 1)]
        response = ask(27, version, f"[qhb[sI]i{'b' * (version - 1)}]", [[marker]], "[q[s[ih]]]")
        assert response == [[[77, [["web", [[0, 0]]]]]]], response
    assert ask(42, 3, "S", [["g"]], "i[shs]")[1] == [["g", 0, ""]]
    control_access(ask)


if __name__ == "__main__":
    changed = {"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "super.users": "User:ANONYMOUS;User:ann"}
    with broker(WITH_RULES | changed) as ready, Admin(ready["grpc"]) as client:
        main(client, ready["kafka"])
    print("done")
