"""The parts of ``.ci/full`` cover every suite, fit a hosted job, and depend on what they read."""

import random
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from compat.suites import SUITES
from ottla.simulation import profiles
from scripts.full.parts import JOB_OVERHEAD_MINUTES, PARTS, PROFILES
from scripts.full.source import Source

ROOT = Path(__file__).resolve().parents[2]
HOSTED_JOB_MINUTES_MAX = 360
HOSTED_JOBS_MAX = 256


@pytest.fixture(scope="module")
def inputs():
    source = Source(ROOT)
    return {part.name: source.inputs(part.reads, part.ignores) for part in PARTS}


def workflow(name):
    return yaml.safe_load((ROOT / ".github" / "workflows" / name).read_text())["jobs"]


def test_every_part_fits_into_half_of_what_the_host_allows_a_job():
    longest = max(part.limit_minutes for part in PARTS) + JOB_OVERHEAD_MINUTES

    assert workflow("full.yml")["part"]["timeout-minutes"] == "${{ matrix.minutes }}"
    assert longest <= HOSTED_JOB_MINUTES_MAX / 2
    assert len({part.name for part in PARTS}) == len(PARTS) <= HOSTED_JOBS_MAX


def test_release_needs_every_part():
    jobs = workflow("release.yml")

    assert jobs[jobs["release"]["needs"]] == {"uses": "./.github/workflows/full.yml"}


def test_every_part_is_a_target_of_the_makefile():
    targets = {part.command.split()[1] for part in PARTS if part.name != "gate"}

    assert targets <= set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))


def test_every_simulation_profile_is_a_part():
    assert sorted(PROFILES) == sorted(profiles.PROFILES)


def test_every_compatibility_suite_is_in_one_part():
    by_default = {name for name, suite in SUITES.items() if not suite.on_request}
    commands = "\n".join(part.command for part in PARTS)
    names = []
    for option, listed in re.findall(r"make compat (\w+)=(.*)", commands):
        names += {"ONLY": listed.split(","), "WITHOUT": by_default - {*listed.split(",")}}[option]

    assert sorted(names) == sorted(SUITES)


def test_every_pattern_matches_a_file():
    patterns = {pattern for part in PARTS for pattern in part.reads.split()}

    assert [pattern for pattern in patterns if not any(ROOT.glob(pattern))] == []


@pytest.mark.slow
def test_part_depends_on_the_tests_that_its_target_names(inputs):
    recipes = dict(
        re.findall(r"^([a-z-]+):.*\n((?:\t.*\n)+)", (ROOT / "Makefile").read_text(), re.MULTILINE)
    )
    for part in PARTS[1:]:
        for named in re.findall(r" (tests[./][\w./]+)", recipes[part.command.split()[1]]):
            path = named.removesuffix(".py").replace(".", "/")
            assert any(name.startswith(path) for name in inputs[part.name]), (part.name, named)


@pytest.mark.slow
def test_part_depends_on_the_pages_that_its_own_tests_open(inputs):
    for part in PARTS:
        own = [file for pattern in part.reads.split() for file in ROOT.glob(pattern)]
        if part.name == "faults":
            own = [f for f in ROOT.glob("tests/*/test_*.py") if "mark." + "faults" in f.read_text()]
        texts = [file.read_text() for file in own if file.match("tests/*/*.py")]
        pages = {page for text in texts for page in re.findall(r'([\w*-]+\.md)"', text)}
        pages.discard("README.md")  # They only copy it, to build the package.
        assert pages <= {Path(name).name for name in inputs[part.name]}, part.name


@pytest.mark.slow
@pytest.mark.parametrize("name", ["CHANGELOG.md", "CONTRIBUTING.md", "compat/recorded/ottla.json"])
def test_notes_and_results_affect_only_the_gate_and_the_site(inputs, name):
    assert {part for part in inputs if name in inputs[part]} <= {"gate", "site"}


@pytest.mark.slow
def test_simulated_workload_affects_the_simulation_but_not_the_soak(inputs):
    affected = {part for part in inputs if "ottla/simulation/workloads/backups.py" in inputs[part]}

    assert {"gate", "slow", "package", "simulate-backups"} <= affected
    assert "soak" not in affected


@pytest.mark.slow
def test_part_uses_nothing_that_it_ignores(inputs):
    """``ottla sql`` and Parquet input use the tables."""
    uses = re.compile(r'celery|django|eventsourcing|ottla\.(streams|tables)|"sql"|--input-format')
    names = {name for part in PARTS if part.ignores for name in inputs[part.name]}
    own = ("tests/soak/", "compat/", "ottla/simulation/")
    files = [ROOT / name for name in names if name.startswith(own) and name.endswith(".py")]

    assert len(files) > 100
    assert [file for file in files if uses.search(file.read_text())] == []


@pytest.mark.slow
def test_integration_affects_its_own_checks_but_not_the_soak(inputs):
    affected = {part for part in inputs if "ottla/celery/transport.py" in inputs[part]}

    assert {"gate", "upgrade", "celery", "task-results"} <= affected
    assert "soak" not in affected


@pytest.mark.parametrize("seed", range(6))
def test_inputs_are_the_product_and_the_generated_tests_that_a_part_reaches(tmp_path, seed):
    chance = random.Random(seed)
    modules = [(f"s{suite}", name) for suite in range(7) for name in ("test_a", "test_b", "helper")]
    imports = {module: chance.sample(modules, chance.choice([0, 0, 1])) for module in modules}
    forms = ["import tests.{}.{}", "from tests.{} import (\n  x,\n  {},\n)", '"-m", "tests.{}.{}"']
    files = {"ottla/a.py": "", "tests/conftest.py": "", "docs/a.md": "tests.s1.test_a"}
    for (suite, name), named in imports.items():
        lines = [chance.choice(forms).format(*each) for each in named]
        files |= {f"tests/{suite}/{name}.py": "\n".join(lines), f"tests/{suite}/data/a.json": ""}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    reached = [("s0", "test_a")]
    for module in reached:
        reached += {*imports[module], (module[0], "helper")} - {*reached}

    assert Source(tmp_path).inputs("tests/s0/test_a.py") == {
        *("ottla/a.py", "tests/conftest.py"),
        *(f"tests/{suite}/{name}.py" for suite, name in reached),
        *(f"tests/{suite}/data/a.json" for suite, _ in reached),
    }
