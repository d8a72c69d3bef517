"""The parts of ``.ci/full`` cover every suite, and fit a hosted job and the time of a release."""

import re
import shlex

import yaml

from compat.suites import SUITES
from scripts.full.parts import JOB_OVERHEAD_MINUTES, PROFILES, RELEASE, TIERS, expected_minutes
from simulation import profiles
from tests.support.repository import ROOT

HOSTED_JOB_MINUTES_MAX = 360
HOSTED_JOBS_MAX = 256
RELEASE_MINUTES_MAX = 180
MARGIN_MINUTES = 30
PARTS = [part for tier in TIERS.values() for part in tier]


def workflow(name):
    return yaml.safe_load((ROOT / ".github" / "workflows" / name).read_text())["jobs"]


def test_every_part_fits_into_half_of_what_the_host_allows_a_job():
    longest = max(part.limit_minutes for part in PARTS) + JOB_OVERHEAD_MINUTES

    assert workflow("full.yml")["part"]["timeout-minutes"] == "${{ matrix.minutes }}"
    assert longest <= HOSTED_JOB_MINUTES_MAX / 2
    assert len({part.name for part in PARTS}) == len(PARTS) <= HOSTED_JOBS_MAX


def test_release_tier_leaves_a_margin_in_its_three_hours():
    assert expected_minutes(RELEASE) <= RELEASE_MINUTES_MAX - MARGIN_MINUTES


def test_hosted_release_needs_the_release_tier():
    jobs = workflow("release.yml")

    assert jobs[jobs["release"]["needs"]] == {
        "uses": "./.github/workflows/full.yml",
        "with": {"parts": "release"},
    }


def test_hosted_nightly_run_has_every_tier():
    plan = workflow("full.yml")["plan"]["steps"][-1]

    assert plan["env"]["PARTS"] == f"${{{{ inputs.parts || '{' '.join(TIERS)}' }}}}"


def test_no_part_has_the_name_of_a_tier():
    assert TIERS.keys().isdisjoint(part.name for part in PARTS)


def test_every_part_is_a_target_of_the_makefile():
    targets = {part.command.split()[1] for part in PARTS if part.name != "gate"}

    assert targets <= set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))


def test_every_simulation_profile_is_a_part():
    assert sorted(PROFILES) == sorted(profiles.PROFILES)


def test_every_compatibility_suite_is_in_one_nightly_part():
    by_default = {name for name, suite in SUITES.items() if not suite.on_request}
    commands = "\n".join(part.command for part in TIERS["nightly"])
    names = []
    for option, listed in re.findall(r"make compat (\w+)=(.*)", commands):
        names += {"ONLY": listed.split(","), "WITHOUT": by_default - {*listed.split(",")}}[option]

    assert sorted(names) == sorted(SUITES)


def test_parts_that_share_a_target_have_all_of_its_tests_between_them():
    commands = {part.name: shlex.split(part.command) for part in PARTS}

    for first, rest in (("servers-page", "deploy"), ("one-migration", "migration")):
        *target, selection = commands[first]
        others = f"ONLY=not ({selection.removeprefix('ONLY=')})"
        assert commands[rest] == [*target, others]
