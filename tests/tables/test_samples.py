"""The same records give the same table, whichever of them are at the ends of the partition."""

import pyarrow as pa
import pytest

from ottla import tables
from ottla.client import DeserializationError
from ottla.tables.topic import SAMPLE_ROWS
from tests.tables.test_json import with_middle
from tests.tables.topics import COMPACTED, T0

pytestmark = [pytest.mark.integration, pytest.mark.slow]

ENDS = 2 * SAMPLE_ROWS


@pytest.fixture(params=["sampled", "not sampled"])
def mixed(topics, request):
    def make(others, usual):
        if request.param == "sampled":
            return topics.new([*others, *[usual] * ENDS])
        return with_middle(topics, others, usual)

    return make


def test_many_objects_among_lines_give_fields_unless_the_text_is_named(topics, mixed):
    topic = mixed([{"n": 1}] * 500, b"line")

    assert topics.column(topic, "n", on_error="skip") == [1] * 500
    for total in ("sum(n)", "count(*)"):
        assert topics.sql(f"select {total} from {topic}", on_error="skip")[0].to_pylist() == [500]
    assert len(topics.sql(f"select value from {topic}")) == ENDS + 500
    with pytest.raises(DeserializationError, match="not valid JSON"):
        topics.read(topic)


def test_few_objects_among_lines_are_text(topics, mixed):
    topic = mixed([{"n": 1}] * 440, b"line")

    assert set(pa.table(topics.scan(topic))["value"].to_pylist()) == {"line", '{"n": 1}'}


def test_objects_at_both_ends_do_not_make_the_lines_malformed(topics):
    topic = with_middle(topics, [b"line"] * 10 * ENDS)

    for on_error in ("fail", "skip"):
        assert len(topics.column(topic, "value", on_error=on_error)) == 11 * ENDS
    with pytest.raises(tables.ColumnMismatchError, match="infer_all"):
        list(topics.scan(topic, on_error="skip"))


def test_line_among_numbers_is_not_skipped(topics, mixed):
    assert set(topics.column(mixed([b"none"], b"1"), "value", on_error="skip")) == {"1", "none"}


def test_field_named_value_is_not_replaced_by_the_text(topics, mixed):
    with pytest.raises(DeserializationError, match="not valid JSON"):
        topics.read(mixed([b"oops"], {"value": 1}), columns=["value"])


def test_frequent_fields_are_those_of_all_records(topics, mixed):
    topic = mixed([{"often": 1, f"k{n}": n} for n in range(1_100)], {"n": 1})

    assert "often" in topics.read(topic).column_names


def test_object_with_too_many_keys_is_json_although_the_sample_gives_a_map(topics):
    ends = [n % 300 for n in range(SAMPLE_ROWS)]
    topic = topics.new({"cart": {f"k{n}": 1}} for n in [*ends, *range(1_100), *ends])

    assert topics.read(topic)["cart"].type == pa.json_()


def test_replaced_record_does_not_make_a_column_json(topics):
    topic = topics.new([(b"k", {"a": 1}), (b"k", {"a": "x"})], configs=COMPACTED)

    assert topics.column(topic, "a") == ["x"]


def test_record_after_until_does_not_decide_a_type(topics):
    topic = topics.new([{"a": 1, "b": "2"}], timestamp_ms=T0)
    topics.send(topic, [{"a": "x", "b": "x"}])

    table = topics.read(topic, columns=["a", "b"], until=T0 + 1, typed=True)

    assert table.to_pylist() == [{"a": 1, "b": 2}]
