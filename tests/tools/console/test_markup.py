"""Colours, folds and highlights never change a value's text, and never turn it into HTML."""

import html
import json
import re

import pytest

from ottla.tools.console import markup as pieces
from ottla.tools.console.markup import inline, matches_of
from ottla.tools.console.text import excerpt, readable

MARKUP = '<img src="/x" onerror="1">'


def block(*arguments):
    return "".join(pieces.block(*arguments))


def text_of(markup):
    return html.unescape(re.sub("<[^>]*>", "", markup))


@pytest.mark.parametrize("value", [MARKUP, json.dumps({MARKUP: [MARKUP, 1, None], "{": "["})])
@pytest.mark.parametrize("find", ["", "<", 'x" o', '": [', "span"])
def test_value_stays_text(value, find):
    shown = readable(value.encode(), characters_max=1_000)
    matches = matches_of(find, ignore_case=True)

    assert text_of(inline(shown, matches)) == shown.text
    assert text_of(block(shown, matches)) == shown.text.replace("\n", "")
    assert "<img" not in block(shown, matches)


def test_match_is_highlighted_across_tokens():
    markup = inline(readable(b'{"Id": 17}'), matches_of('id": 1', ignore_case=True))

    assert "".join(map(html.unescape, re.findall("<mark>(.*?)</mark>", markup))) == 'Id": 1'


@pytest.mark.parametrize("characters_max", [401, 100_000])
def test_every_fold_is_closed_also_in_deep_or_truncated_json(characters_max):
    markup = block(readable(b"[" * 40 + b"1" + b"]" * 40, characters_max=characters_max))

    assert markup.count("<details") == markup.count("</details>") > 0


@pytest.mark.parametrize("distance", [1_000, 1_000_000])
def test_row_shows_a_match_that_is_far_from_the_start(distance):
    shown = excerpt(b"x" * distance + b"needle", matches_of("NEEDLE", ignore_case=True))

    assert shown.text.endswith("needle")
