"""The mutation tool judges a small project correctly, and never reports success without a run.

These tests need the extra ``mutants``, so ``make mutants`` runs them and ``make test`` does not.
"""

import subprocess
import sys

from tests.checks.mutants.__main__ import PACKAGES
from tests.checks.mutants.sites import find_sites, sample
from tests.support.repository import ROOT

SOURCE = """
def checked():
    return True

def unchecked():
    return True

def uncovered():
    return True

def loops():
    while False:
        pass
"""
TESTS = """
import toy
def test_toy():
    toy.unchecked()
    toy.loops()
    assert toy.checked()
"""
SETTINGS = """
[pytest]
filterwarnings = error
asyncio_default_fixture_loop_scope = function
"""
PROGRAM = """
import pathlib, sys
from tests.checks.mutants.__main__ import Package, parse, run
packages = dict.fromkeys(["toy", "overlapping"], Package(["toy.py"], ["test_toy.py"]))
sys.exit(run(pathlib.Path(sys.argv[1]), packages, parse([], packages)))
"""


def run_tool(folder, source, tests):
    (folder / "toy.py").write_text(source)
    (folder / "test_toy.py").write_text(tests)
    (folder / "pytest.ini").write_text(SETTINGS)
    command = [sys.executable, "-B", "-c", PROGRAM, folder]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


def test_failing_and_looping_mutants_are_noticed_and_the_others_survive(tmp_path):
    done = run_tool(tmp_path, SOURCE, TESTS)

    assert done.returncode == 0, done.stdout + done.stderr
    assert "toy.py:6: ran 1 of 1 covering tests" in done.stdout
    assert "toy.py:9: no test covers it" in done.stdout
    assert "-    return True\n+    return False" in done.stdout
    assert "seed 1: 2 of 4 mutants noticed (50%)" in done.stdout
    assert (tmp_path / "toy.py").read_text() == SOURCE


def test_mutant_takes_effect_in_a_closure_that_was_made_at_import(tmp_path):
    source = "def make():\n    return lambda: True\n\nchecked = make()\n"

    done = run_tool(tmp_path, source, "import toy\ndef test_toy():\n    assert toy.checked()\n")

    assert "seed 1: 1 of 1 mutants noticed" in done.stdout


def test_mutant_takes_effect_in_a_function_whose_assertion_pytest_rewrote(tmp_path):
    source = "def checked():\n    assert checked\n    return True\n"
    tests = "import pytest\npytest.register_assert_rewrite('toy')\nimport toy\n"

    done = run_tool(tmp_path, source, tests + "def test_toy():\n    assert toy.checked()\n")

    assert "seed 1: 1 of 1 mutants noticed" in done.stdout


def test_test_that_fails_without_a_mutant_fails_the_run(tmp_path):
    done = run_tool(tmp_path, SOURCE, TESTS + "    assert False\n")

    assert done.returncode == 1
    assert "0 of 4 mutants noticed" in done.stdout


def test_test_that_fails_only_after_the_baseline_notices_nothing(tmp_path):
    once = f"    open({str(tmp_path / 'once')!r}, 'x').close()\n"

    done = run_tool(tmp_path, SOURCE.replace("False", "None"), TESTS + once)

    assert done.returncode == 1
    assert "0 of 3 mutants noticed (0%), 1 survived, 2 not judged" in done.stdout


def test_tests_that_cannot_be_collected_fail_the_run(tmp_path):
    done = run_tool(tmp_path, SOURCE, "import missing_module")

    assert done.returncode == 1
    assert "the tests could not be collected" in done.stdout


def test_every_pattern_of_a_package_matches_a_file():
    patterns = [each for package in PACKAGES.values() for each in package.sources + package.tests]

    assert [each for each in patterns if not any(ROOT.glob(each))] == []


def test_annotations_and_assertions_are_not_mutated():
    assert find_sites("a.py", "def f(a: int | None) -> int | None:\n    assert a > 1\n") == []


def test_call_can_be_removed():
    (site,) = find_sites("a.py", "def f(log):\n    log.flush()\n")

    assert site.mutant(seed=1).mutated == "def f(log):\n    pass\n"


def test_seed_keeps_its_sample_when_lines_move():
    def drawn(text, seed):
        return [site.name for site in sample(find_sites("a.py", text), seed, 3)]

    assert drawn(SOURCE, 1) == drawn("import os\n" + SOURCE, 1) != drawn(SOURCE, 2)
