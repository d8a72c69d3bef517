"""A follower's rounds are numbered and bounded, and report their parts when acknowledged."""

from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.rounds.messages import decode_round
from ottla.cluster.replicas.rounds.part import RoundPart
from ottla.cluster.replicas.rounds.sent import ROUNDS_IN_FLIGHT_MAX, SentRounds
from ottla.model.errors import InvalidRequestError
from ottla.storage.segment.tail import HeldBatches
from ottla.v1.replication_pb2 import ExcludedPart

FOLLOWER = 2
PART = b"header records"


class Progress:
    """One partition in the follower's stream."""

    generation, is_removed, updates, sent_high_watermark = 9, False, "alone", None

    def __init__(self, handle, high_watermark=0):
        self.handle, self.next_offset, self.reported = handle, 0, []
        self.leadership = SimpleNamespace(high_watermark=high_watermark)
        self.fetch = SimpleNamespace(fetch_offset=0)

    def commit(self, _leader, _acknowledged, now_ms):
        self.reported.append((self.fetch.fetch_offset, now_ms))


class Stream:
    """The open stream of a follower; is also its send queue."""

    round_updates = "with the next round"

    def __init__(self, credit_bytes=1_000):
        self.credit_bytes, self.messages, self.updated = credit_bytes, [], []
        self.rounds = SentRounds(FOLLOWER, self)
        self.rounds.is_open = True
        self.rounds.measure_room()

    @property
    def has_credit(self):
        return self.credit_bytes > 0

    def take_updates(self, first):
        taken, self.updated = [*first, *self.updated], []
        return taken

    def add_round(self, message, *, size_bytes):
        number, rows, body = decode_round(message)
        self.messages.append((number, list(rows), bytes(body)))
        self.credit_bytes -= size_bytes

    def send(self, *partitions):
        """Send a round with one record of each partition."""
        for each in partitions:
            each.next_offset += 1
            held = HeldBatches(b"records", each.next_offset - 1, each.next_offset, 0, 7)
            self.rounds.joined[each] = RoundPart(each, each.leadership, b"header ", held, 1, [each])
        self.rounds.send()


def test_round_has_the_next_number_its_own_parts_and_all_new_high_watermarks():
    stream, web, mail, idle = Stream(), Progress(1, 10), Progress(2, 20), Progress(3, 30)
    stream.send(web, mail)
    stream.updated.append(idle)
    stream.send(web)
    stream.rounds.acknowledge(2, [], 0)
    stream.send(mail)

    assert stream.messages == [
        (1, [(1, 9, 10), (2, 9, 20)], 2 * PART),
        (2, [(1, 9, 10), (3, 9, 30)], PART),
        (3, [(2, 9, 20)], PART),
    ]
    assert [each.sent_high_watermark for each in (web, mail, idle)] == [10, 20, 30]


def test_partitions_join_no_round_while_the_most_rounds_are_in_flight():
    stream, web, may_join = Stream(), Progress(1), []
    for _ in range(ROUNDS_IN_FLIGHT_MAX):
        stream.send(web)
        may_join.append(stream.rounds.has_room)
    assert may_join == [True] * (ROUNDS_IN_FLIGHT_MAX - 1) + [False]

    stream.rounds.acknowledge(1, [], 0)

    assert stream.rounds.has_room


@pytest.mark.parametrize("spare_bytes", [0, 1])
def test_partitions_join_no_round_after_the_credit_is_used_up(spare_bytes):
    stream = Stream(credit_bytes=len(PART) + spare_bytes)

    stream.send(Progress(1))

    assert stream.rounds.has_room == bool(spare_bytes)


def test_acknowledgement_advances_the_partitions_that_it_does_not_exclude():
    stream, web, mail = Stream(), Progress(1), Progress(2)
    stream.send(web, mail)

    stream.rounds.acknowledge(1, [ExcludedPart(round=1, handle=2)], 50)

    assert (web.reported, web.updates) == ([(1, 50)], "with the next round")
    assert (mail.reported, mail.updates) == ([(0, 50)], "alone")


@pytest.mark.parametrize(
    ("excluded", "durable_ends"),
    [([1], [0, 2, 3]), ([2], [1, 1, 3]), ([3], [1, 2, 2]), ([1, 2, 3], [0, 0, 0])],
)
def test_acknowledgement_of_several_rounds_excludes_each_part_from_its_own_round(
    excluded, durable_ends
):
    stream, web, mail = Stream(), Progress(1), Progress(2)
    for _ in range(3):
        stream.send(web, mail)

    stream.rounds.acknowledge(3, [ExcludedPart(round=each, handle=2) for each in excluded], 0)

    assert [end for end, _ in web.reported] == [1, 2, 3]
    assert [end for end, _ in mail.reported] == durable_ends


@pytest.mark.parametrize("number", [0, 1, 4])
def test_acknowledgement_of_a_round_that_is_not_in_flight_is_rejected(number):
    stream, web = Stream(), Progress(1)
    for _ in range(3):
        stream.send(web)
    stream.rounds.acknowledge(1, [], 0)

    with pytest.raises(InvalidRequestError, match=f"round {number}, .* 3 rounds .*acknowledged 1"):
        stream.rounds.acknowledge(number, [], 0)


def test_nothing_waits_for_a_closed_stream_and_nothing_joins_it():
    stream, web = Stream(), Progress(1)
    stream.send(web)

    stream.rounds.close(50)
    stream.rounds.measure_room()

    assert (web.reported, stream.rounds.has_room) == ([(0, 50)], False)
