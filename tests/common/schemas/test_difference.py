"""Two schemas are compared line by line, in bounded time."""

import json
import random

from ottla.common.schemas.difference import differences, readable_lines
from ottla.common.schemas.model import Reference, Schema, SchemaType
from ottla.model.json_text import indented


def avro(text, *references):
    return Schema(SchemaType.AVRO, text, references)


def protobuf(lines):
    return Schema(SchemaType.PROTOBUF, "\n".join(lines))


def changed(old, new):
    lines = [line for hunk in differences(old, new) for line in hunk.lines]
    return [line.sign + line.text.strip() for line in lines if line.sign != " "]


def test_white_space_of_json_and_line_ends_make_no_difference():
    document = {"type": "array", "items": "int"}
    assert not differences(avro(json.dumps(document)), avro(json.dumps(document, indent=7)))
    assert not differences(protobuf(["a\r", "b\r", ""]), protobuf(["a", "b"]))


def test_numbers_are_compared_as_they_were_written():
    assert changed(avro('{"default":1.0}'), avro('{"default":1.00}')) == [
        '-"default": 1.0',
        '+"default": 1.00',
    ]


def test_another_version_of_a_reference_is_a_difference():
    old, new = (avro('"Money"', Reference("Money", "money", version)) for version in (1, 2))
    assert changed(old, new) == [
        "-reference Money: version 1 of money",
        "+reference Money: version 2 of money",
    ]


def test_another_type_is_a_difference():
    text = '{"type": "string"}'
    assert changed(avro(text), Schema(SchemaType.JSON, text)) == ["-type AVRO", "+type JSON"]


def test_changes_far_apart_in_a_long_schema_are_separate_hunks():
    lines = [f"int32 f{number} = {number};" for number in range(5000)]
    hunks = differences(protobuf(lines), protobuf(["first", *lines[:-1]]))
    assert [hunk.header for hunk in hunks] == ["@@ -1,3 +1,4 @@", "@@ -4997,4 +4998,3 @@"]


def test_comparison_that_would_take_minutes_shows_everything_as_replaced():
    lines = [str(number % 101) for number in range(20_000)]
    shuffled = random.Random(0).sample(lines, len(lines))
    assert len(changed(protobuf(lines), protobuf(shuffled))) == 2 * len(lines)


def test_text_that_is_not_json_is_shown_unchanged():
    assert readable_lines(avro('{"type": "unclosed')) == ['{"type": "unclosed']


def test_indentation_is_bounded():
    assert max(map(len, indented("[" * 500 + "]" * 500).splitlines())) < 100
