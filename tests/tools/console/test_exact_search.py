"""Every way to search a topic gives exactly the records of a plain scan, each once.

The ways are the pages in both directions, both downloads, and the two commands below the list.
``SEARCH_SEED=7`` tries other topics and searches.
"""

import csv
import html
import io
import json
import os
import re
import shlex
from contextlib import chdir, closing
from random import Random
from urllib.parse import urlencode

import pytest

from ottla.cli.main import run
from ottla.testing.sandbox import OttlaCluster
from tests.tools.console.integration.test_console import Browser
from tests.tools.console.untidy_topics import NOTES, SKUS, UntidyTopic

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

SEED = int(os.environ.get("SEARCH_SEED", "0"))
PAGES_MAX = 500

CONDITIONS = {
    "find": [
        "& jerry <B>",
        "example/a/b?c=1+2",
        "GRÖßE 😀",
        's "quoted" &',
        "C:\\new",
        "sku",
        "26",
        "`y`",
    ],
    "field": ["items.sku", "price=0.50", "items.1.sku=b/2", *(f"items.sku={x}" for x in SKUS)]
    + [f"note={each}" for each in NOTES],
    "key": ["key-1", "key-10"],
    "header": ["via", "via=web"],
    "columns": ["id, items.sku", "absent"],
    "partition": [0, 1],
    "case": [1],
    "uncommitted": [1],
}


@pytest.fixture(scope="module")
def cluster():
    with OttlaCluster(1, {"log.cleaner.backoff.ms": "100"}) as running:
        yield running


@pytest.fixture(scope="module")
def small_topic(cluster):
    with closing(UntidyTopic(cluster, SEED, 240)) as topic:
        yield topic


def get(browser, path):
    page = browser.get(path)
    assert page.status == 200, page.text
    return page


def listed(browser, path, asked, count):
    places, link = [], f"{path}?{urlencode(asked)}"
    for _ in range(PAGES_MAX):
        page = get(browser, link)
        places += re.findall(r'data-open href="[^"]*/(\d+)/(\d+)"', page.raw)
        if stated := re.search(r"(At least )?([\d,]+) records? match", page.text):
            number = int(stated[2].replace(",", ""))
            assert number <= count if stated[1] else number == count, asked
        if not (found := re.search(r'rel="next" href="([^"]*)"', page.raw)):
            break
        link = html.unescape(found[1])
    assert "<progress" not in page.raw or not count or (stated and not stated[1]), asked
    return places


def in_csv(text):
    rows = csv.DictReader(io.StringIO(text.removeprefix("\ufeff"), newline=""))
    return [(row["_partition"], row["_offset"]) for row in rows]


@pytest.fixture
def check(cluster, capfd, tmp_path):
    """Return a function that compares all ways of one search with the scan."""
    browser = Browser(cluster.brokers[0].http)

    def output_of(command, *options):
        capfd.readouterr()
        with chdir(tmp_path):
            assert run([*shlex.split(html.unescape(command))[1:], *options]) == 0, command
        return capfd.readouterr().out

    def check(topic, asked):
        path, expected = f"/topics/{topic.name}/records", topic.scan(asked)
        forwards = {"from": "start", **asked}
        lines = get(browser, f"{path}.jsonl?{urlencode(asked)}").raw.splitlines()
        ways = {
            "forwards": listed(browser, path, forwards, len(expected)),
            "CSV": in_csv(get(browser, f"{path}.csv?{urlencode(asked)}").raw),
            "JSON lines": [(row["_partition"], row["_offset"]) for row in map(json.loads, lines)],
        }
        if "from" not in asked:
            ways["backwards"] = listed(browser, path, asked, len(expected))
        page = get(browser, f"{path}?{urlencode(forwards)}")
        consume, *export = re.findall(r'class="command">[^<]*<code>(.*?)</code>', page.raw)
        ways["consume"] = map(str.split, output_of(consume, "--format=%p %o").splitlines())
        if expected:
            output_of(*export)
            ways["export"] = in_csv((tmp_path / f"{topic.name}.csv").read_text("utf-8"))
        for way, places in ways.items():
            assert sorted((int(p), int(offset)) for p, offset in places) == expected, (way, asked)
        return expected

    return check


@pytest.mark.parametrize(
    "asked",
    [
        {},
        {"from": 20, "uncommitted": 1},
        {"find": "Tom & Jerry <b>", "case": 1},
        {"find": "EXAMPLE/a/b?c=1+2"},
        {"find": "sku", "columns": "items.sku"},
        {"field": "items.sku=ü&3"},
        {"key": "key-1", "header": "via", "partition": 1},
    ],
    ids=urlencode,
)
def test_search_gives_the_records_of_a_scan(check, small_topic, asked):
    assert check(small_topic, asked)


@pytest.mark.parametrize("bounds", [{"until": 0.6}, {"from": 0.3, "until": 0.8}], ids=urlencode)
def test_time_range_gives_the_records_of_a_scan(check, small_topic, bounds):
    assert check(small_topic, {name: small_topic.time_at(at) for name, at in bounds.items()})


@pytest.mark.slow
@pytest.mark.parametrize(("count", "is_compacted"), [(600, False), (600, True), (6_000, False)])
def test_random_searches_give_the_records_of_a_scan(cluster, check, count, is_compacted):
    seed = SEED + count + is_compacted
    draw, found = Random(seed), 0
    with closing(UntidyTopic(cluster, seed, count, is_compacted=is_compacted)) as topic:
        times = [topic.time_at(share) for share in (0, 0.2, 0.5, 0.9)]
        choices = CONDITIONS | {"from": [count // 8, *times[:3]], "until": times[1:]}
        for name, values in choices.items():
            for value in values if count < 1_000 else [draw.choice(values)]:
                others = draw.sample(sorted(choices), draw.randrange(3))
                asked = {each: draw.choice(choices[each]) for each in others} | {name: value}
                found += bool(check(topic, asked))
    assert found > len(choices) / 2
