"""Celery has the same outcomes on Redis and on three Ottla brokers, except as the manual lists.

``make celery`` runs this. Each scenario runs once on Redis, and once per condition on Ottla.
"""

import re
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from inspect import getmembers, isfunction, signature
from pathlib import Path

import pytest

from compat.verdict import NotAvailableError
from tests.checks.browser.conftest import find_chromium
from tests.checks.comparison import brokers
from tests.checks.comparison.differences import DIFFERENCES
from tests.checks.comparison.playing import OLDEST, play
from tests.support.repository import ROOT

for library in ("eventlet", "flower", "gevent", "playwright", "redis", "sqlalchemy"):
    if find_spec(library) is None:
        pytest.skip(f"`make celery` installs {library}", allow_module_level=True)

# A test plays its scenario twice, in many steps. What stands still ends earlier: see the stage.
pytestmark = pytest.mark.timeout(1200)

SCENARIOS = [
    f"{path.stem}.{name}"
    for path in sorted(Path(__file__).with_name("scenarios").glob("*.py"))
    for name, function in getmembers(
        import_module(f"tests.checks.comparison.scenarios.{path.stem}"), isfunction
    )
    if list(signature(function).parameters) == ["stage"] and not name.startswith("_")
]

WITH_FAULTS = [
    *(each for each in SCENARIOS if each.startswith("outages.")),
    *("control.commands", "tasks.rpc_results", "tasks.times"),
    *("results.states", "results.workflows"),
]
WITH_RULES = [
    *("control.events", "control.revocation", "routing.bindings_of_another_process"),
    *("routing.length_and_purge", "routing.priorities", "tasks.late_acknowledgements"),
    *("tasks.rpc_results", "results.workflows"),
]
WITH_OLDEST = [
    *("control.commands", "control.events", "tasks.canvas", "tasks.rpc_results"),
    *("results.states", "results.workflows"),
]

RUNS = [
    pytest.param(scenario, condition, marks=pytest.mark.xdist_group(scenario))
    for condition, scenarios in {
        "killed": WITH_FAULTS,
        "paused": WITH_FAULTS,
        "rules": WITH_RULES,
        "healthy": [each for each in SCENARIOS if not each.startswith("outages.")],
        "celery-5.6": WITH_OLDEST,
    }.items()
    for scenario in scenarios
]


@pytest.fixture(scope="session")
def on_redis(tmp_path_factory):
    @cache
    def outcome(scenario, libraries):
        directory = tmp_path_factory.mktemp(f"redis-{scenario}-")
        try:
            with brokers.redis(directory) as broker:
                return play(scenario, broker, directory, libraries)
        except NotAvailableError as error:
            pytest.skip(str(error))

    return outcome


@pytest.mark.parametrize(("scenario", "condition"), RUNS)
def test_outcome_differs_from_redis_only_as_listed(scenario, condition, on_redis, tmp_path):
    libraries = OLDEST if condition == "celery-5.6" else None
    if libraries and not libraries.exists():
        pytest.skip("`make celery` installs Celery 5.6")
    if scenario.startswith("flower.") and find_chromium() is None:
        pytest.skip("Chromium is not installed")
    expected = dict(on_redis(scenario, libraries))
    assert expected
    for each in (each for row in DIFFERENCES.values() for each in row if each.scenario == scenario):
        assert expected[each.observation] == each.on_redis
        expected[each.observation] = each.on_ottla

    with brokers.ottla(condition) as broker:
        assert play(scenario, broker, tmp_path, libraries) == expected


def test_manual_lists_exactly_the_expected_differences():
    section = (ROOT / "docs/celery.md").read_text().partition("## Differences from Redis")[2]
    table = section.strip().partition("\n\n")[0]

    assert re.findall(r"^\| (.+?) \|", table, re.MULTILINE)[2:] == list(DIFFERENCES)


def test_every_listed_difference_is_observed():
    for row in DIFFERENCES.values():
        assert row
        assert all(each.scenario in SCENARIOS and each.on_redis != each.on_ottla for each in row)
