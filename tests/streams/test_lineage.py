"""An aggregate is erased with what all its records share, and loses the texts of single ones."""

import pytest

from ottla.common.erasing.fields import plain_content
from ottla.common.erasing.origins import Origin, fingerprints_of

pytestmark = pytest.mark.streams
pytest.importorskip("quixstreams")

from ottla.streams.fingerprints import fingerprints_in  # noqa: E402
from ottla.streams.lineage import Lineage, Trace, shared  # noqa: E402
from ottla.streams.texts import GONE, Shape, texts_in, without  # noqa: E402

ANN, BOB = "ann@example.com", "bob@example.com"


def origin(offset, key, topic="visits", **fields):
    fingerprints = fingerprints_of(fields)
    return Origin(
        topic=topic, offset=offset, timestamp_ms=1, key=key, value_fingerprints=fingerprints
    )


def trace_of(own, value):
    trace = Trace(lambda: Lineage((own,)))
    trace.enter(value)
    return trace


def test_records_of_one_key_share_it_and_their_equal_fields_but_no_time():
    (common,) = shared((origin(3, b"7", a=1, b=2),), (origin(9, b"7", a=1, b=3),))
    assert (common.key, common.value_fingerprints) == (b"7", fingerprints_of({"a": 1}))
    assert (common.offset, common.timestamp_ms, common.is_shared) == (3, None, True)


def test_records_of_different_people_share_nothing():
    assert shared((origin(0, b"7", a=1),), (origin(1, b"8", a=2),)) == ()


def test_concatenated_topics_share_a_key_in_any_form():
    (common,) = shared((origin(0, b'{"id":7}', "customers"),), (origin(0, b"7"),))
    assert (common.topic, common.key) == ("customers", b'{"id":7}')


def test_an_event_without_a_row_does_not_share_the_row_of_another():
    joined = (origin(0, b"7", country="DE"), origin(0, b"70", "customers"))
    assert [each.topic for each in shared(joined, (origin(1, b"8", country="DE"),))] == ["visits"]


@pytest.mark.parametrize(
    "lineage",
    [
        Lineage(),
        Lineage((origin(0, b"7"),)),
        Lineage((origin(0, b"7"),), {ANN: (origin(0, b"7"), origin(1, b"8")), "\ud800": ()}),
    ],
)
def test_headers_carry_a_whole_lineage(lineage):
    assert Lineage.of(lineage.headers) == lineage


def test_an_aggregate_quotes_the_record_that_supplied_each_text():
    ann, bob, quotes = origin(0, b"7"), origin(1, b"8"), {}
    for own, email, state in ((ann, ANN, [ANN]), (bob, BOB, [ANN, f"<{BOB.upper()}>"])):
        trace = trace_of(own, {"email": email, "country": "DE"})
        quotes = trace.quotes_after(quotes, texts_in({"emails": state, "in": "DE"}))
    assert quotes == {ANN: (ann,), f"<{BOB.upper()}>": (bob,), "DE": (), "emails": (), "in": ()}


def test_a_result_quotes_only_the_state_that_it_contains():
    ann, bob = origin(0, b"7"), origin(1, b"8")
    trace = trace_of(bob, {"email": BOB, "country": "DE"})
    trace.recall({ANN: (ann,), "DE": (ann,)}.items())
    assert trace.lineage_of({"country": "DE"}).every_origin() == {bob}
    assert trace.lineage_of({"previous": ANN}).every_origin() == {ann, bob}


@pytest.mark.parametrize(
    ("value", "left"),
    [
        ([BOB, ANN], [BOB]),
        ({"n": 1, "emails": [ANN]}, {"n": 1, "emails": []}),
        ({ANN: 3, BOB: 2}, {BOB: 2}),
        ([{"email": ANN, "age": 30}, {"email": BOB}], [{"email": BOB}]),
        ({"email": ANN, "age": 30}, GONE),
        ([ANN, 30], GONE),
    ],
)
def test_collections_lose_their_erased_items_and_other_values_go_as_a_whole(value, left):
    assert without(value, {ANN}, Shape()) == left


def test_a_window_loses_a_picked_number_but_not_an_equal_count():
    shape = Shape(parts=frozenset({"n", "last"}), picked=frozenset({"last"}))
    assert without({"n": 7, "last": 7}, {"7"}, shape) == {"n": 7}


@pytest.mark.parametrize(
    "content",
    [
        b'{"a":1,"b":true,"c":1.0,"d":null,"":2,"e":"\\u00e4","f":123456789012345678901234567890}',
        b'{"b":1,"a":true}',
        b'{"a":{"b":[1,2]},"c":3}',
        b'{"schema":null,"payload":{"a":1}}',
        b'{"a":NaN,"b":1}',
        b'{"a":"\\ud800","b":1e999}',
        b'{"a":"\xff"}',
        b' {"a":1}',
        b"7",
    ],
)
def test_an_application_computes_the_fingerprints_that_the_brokers_do(content):
    assert fingerprints_in(content, content) == fingerprints_of(plain_content(content))
