"""What the manual and the API reference of the latest release show is still there, unchanged.

``surfaces/`` has the output of ``list_surface.py`` for that release, and in ``breaks.txt`` the
changes that were made on purpose.
"""

import json
import re
from pathlib import Path

import pytest

from tests.checks.upgrade.release import LATEST
from tests.checks.upgrade.versions import NEW, with_streams

SURFACES = Path(__file__).with_name("surfaces")
REMEDY = "restore these, or record a deliberate break in tests/checks/upgrade/surfaces/breaks.txt:"

pytestmark = pytest.mark.timeout(600)


def surface_of(version, *arguments):
    return json.loads(version.output_of(SURFACES / "list_surface.py", *arguments))


def recorded(suffix=""):
    return json.loads((SURFACES / f"{LATEST}{suffix}.json").read_text())


def is_kept(kind, was, now):
    if now == was:
        return True
    if kind == "required":
        return set(now.split()) <= set(was.split())
    if kind == "commands":  # a last argument that takes any number of values also takes none
        return bool(re.fullmatch(rf"{re.escape(was)} ?\w+:-1", now))
    return kind == "signatures" and was.endswith(", needed") and now.startswith(was[:-6])


def breaks(before, now):
    found = []
    for kind, names in before.items():
        for name in names:
            if name not in now[kind]:
                # The signatures report what is gone.
                found += [] if kind == "required" else [f"{kind}: {name} is gone"]
            elif isinstance(names, dict) and not is_kept(kind, names[name], now[kind][name]):
                found.append(f"{kind}: {name} was {names[name]!r} and is {now[kind][name]!r}")
    return found


def unexplained(found, deliberate):
    entries = [line for line in deliberate.splitlines() if line and not line.startswith("#")]
    return [
        each
        for each in found
        if not any(re.match(rf"{re.escape(entry)}[ .({{=]", each) for entry in entries)
    ]


def check(before, now):
    found = unexplained(breaks(before, now), (SURFACES / "breaks.txt").read_text())

    assert not found, "\n".join([REMEDY, *found])


@pytest.mark.integration
def test_surface_of_the_latest_release_is_kept():
    check(recorded(), surface_of(NEW))


@pytest.mark.upgrade
def test_surface_of_streams_is_kept():
    check(recorded("-streams"), surface_of(with_streams(NEW), "--streams"))


@pytest.mark.upgrade
def test_recorded_surface_is_that_of_the_release(old):
    assert surface_of(old) == recorded()
    assert surface_of(with_streams(old), "--streams") == recorded("-streams")


@pytest.mark.parametrize(
    ("kind", "was", "now", "is_break"),
    [
        ("importable", ["a"], [], True),
        ("importable", ["a"], ["a", "b"], False),
        ("setting defaults", {"a": "1"}, {"a": "2"}, True),
        ("required", {"f": "a"}, {"f": "a b"}, True),
        ("required", {"f": "a b"}, {"f": "a"}, False),
        ("commands", {"ottla a": "b:1"}, {"ottla a": "b:1 c:1"}, True),
        ("commands", {"ottla a": "b:1"}, {"ottla a": "b:1 c:-1"}, False),
        ("signatures", {"f(a)": "at 0 or keyword, needed"}, {"f(a)": "keyword, needed"}, True),
        ("signatures", {"f(a)": "keyword, needed"}, {"f(a)": "keyword, None"}, False),
    ],
)
def test_comparison_reports_only_what_programs_would_notice(kind, was, now, is_break):
    assert bool(breaks({kind: was}, {kind: now})) == is_break


def test_deliberate_break_covers_a_name_with_its_members_and_no_other():
    found = [f"signatures: {name} is gone" for name in ("m:f", "m:f(a)", "m:f.g", "m:fa")]

    assert unexplained(found, "# why\nsignatures: m:f\n") == ["signatures: m:fa is gone"]
