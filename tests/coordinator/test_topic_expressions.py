"""A regular expression means the topics that it means to RE2, and is refused where RE2 does."""

import gc
import random
import tracemalloc

import pytest
import re2

from ottla.coordinator.consumer.subscriptions import TopicExpression
from ottla.coordinator.consumer.topic_expressions import (
    PATTERN_CACHE_BYTES_MAX,
    PatternCache,
    TopicPattern,
)
from ottla.model.errors import InvalidRegularExpressionError

NAMES = """
a b A ab aa abc a.b a-b a_b - _ 0 0a a0 B aab Ab bb aaaa a.b.a k K s z --a-- a-- -a
"""
PIECES = r"""
a b A - _ . 0 ab é \ ( ) (?: (?i) (?i: (?s: (?-i) (?im-s: (?i-) (?P<n> (?<n> (? (?=a) | ^ $ \A
\z \Z \b \B \C * + ? *? +? { } {2} {1,} {0,3} {,2} {2,1} {3}? [ ] [ab] [^a] [a-c] [b-a] [a- []a]
[^]a] [-a] [a-] [.-_] [a\-b] [[:alpha:]] [[:^digit:]] [\d_] [^\W] \d \D \w \W \s \. \- \_ \q \1
\07 \141 \x61 \x{62} \n \Qa.b\E \Q \E \p{L} \pN \PL \p{^Lu} \p{Latin}
"""


IDS = ["a", "a b", "a/b", "a:b", "connect-é", "{a}", "(b)", "a\tb", "a+b=c", "ab1", "é", "_ B"]
PIECES_FOR_IDS = r"""
a b A c / : é É \/ \{ \( = \s \S \w \W \D \b \B ^ $ . * + ? | ( ) [/:] [^a] [^\s] [!-/] [[:punct:]]
[[:space:]] [[:^alpha:]] [[:graph:]] [[:print:]] [[:ascii:]] [[:cntrl:]] [[:blank:]] \pL \PL \p{Zs}
\p{Latin} \t \x20 .* .+ (?i)
"""


def pattern_of_re2(expression: str) -> re2.Set | None:
    options = re2.Options()
    options.log_errors = False
    whole = re2.Set.FullMatchSet(options)
    try:
        re2.compile(expression, options)
        whole.Add(expression)
        whole.Compile()
    except re2.error:
        return None
    return whole


def meant(expression: str) -> list[str] | None:
    try:
        pattern = TopicPattern(expression)
    except InvalidRegularExpressionError:
        return None
    return [name for name in NAMES.split() if pattern.matches(name)]


@pytest.mark.parametrize("seed", range(3))
def test_random_expressions_mean_what_they_mean_to_re2(seed: int) -> None:
    draw = random.Random(seed)
    for _ in range(400):
        expression = "".join(draw.choices(PIECES.split(), k=draw.randint(1, 7)))
        theirs = pattern_of_re2(expression)
        expected = (
            None if theirs is None else [name for name in NAMES.split() if theirs.Match(name)]
        )

        assert meant(expression) == expected, expression


@pytest.mark.extended
def test_random_expressions_mean_transactional_ids_as_they_do_to_re2() -> None:
    draw = random.Random(4)
    alphabet = set("".join(IDS))
    for _ in range(1_000):
        expression = "".join(draw.choices(PIECES_FOR_IDS.split(), k=draw.randint(1, 6)))
        theirs = pattern_of_re2(expression)
        if theirs is None:
            continue
        ours = TopicPattern(expression, alphabet)

        expected = [each for each in IDS if theirs.Match(each)]
        assert [each for each in IDS if ours.matches(each)] == expected, expression


@pytest.mark.parametrize(
    ("expression", "reason"),
    [
        ("web-(", "missing )"),
        ("*", "no argument for repetition operator"),
        ("[b-a]", "invalid character class range: b-a"),
        ("(?=a)", r"unsupported Perl syntax"),
        ("a" * 1_001, "1001 characters is too long"),
        ("(a{100}){11}", "too deeply"),
        ("(abc){1000}", "too large"),
        ("(" * 60 + ")" * 60, "nested too deeply"),
    ],
)
def test_refusal_says_why(expression: str, reason: str) -> None:
    with pytest.raises(InvalidRegularExpressionError, match=reason.replace(")", r"\)")):
        TopicPattern(expression)


def test_expression_that_makes_others_go_back_for_ever_is_matched_at_once() -> None:
    pattern = TopicPattern("(a|a|aa)*b|(a*)*c")

    assert not pattern.matches("a" * 249)


def test_answers_stay_right_when_more_is_met_than_is_remembered() -> None:
    pattern = TopicPattern("(.*a.{12})+")
    names = [f"{number:013b}".replace("1", "a") for number in range(3_000)]

    assert [name for name in names if pattern.matches(name)] == [n for n in names if n[0] == "a"]


def test_as_many_names_as_fit_may_be_listed() -> None:
    names = [f"web-{number:03}" for number in range(124)]

    assert TopicPattern("|".join(names)).matches(names[-1])


def test_evicted_pattern_is_compiled_again() -> None:
    cache = PatternCache(0)

    assert [cache.matching("a+", ["aa", "b"]) for _ in range(2)] == [["aa"], ["aa"]]


@pytest.mark.slow
def test_patterns_of_many_groups_stay_within_one_bound_and_still_match() -> None:
    names = [f"{number:04}-{'x' * 240}" for number in range(50)]
    gc.disable()  # Evicted patterns must not wait for a collection.
    tracemalloc.start()
    try:
        expressions = [TopicExpression(f"{name}|{'[a-z]' * 140}") for name in names]
        for each in expressions:
            each.change(new=[each.expression[:245]], gone=frozenset())
        kept_bytes = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
        gc.enable()

    assert kept_bytes < 1.25 * PATTERN_CACHE_BYTES_MAX
    assert [name for name in names if expressions[0].matches(name)] == names[:1]
