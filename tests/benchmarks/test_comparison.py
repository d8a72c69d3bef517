"""Each side of a comparison runs its own version, and ratios are taken within a round."""

import subprocess
import sys

import pytest

from benchmarks.compare.ratios import table
from benchmarks.compare.versions import ottla_of
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.results import Round
from compat.installation import ROOT


def rounds(system, *rates, doubts=()):
    return [
        Round(work="waiting", system=system, figures={"records/s": rate}, doubts=doubts)
        for rate in rates
    ]


def last_row(found):
    return " ".join(table(found, "base", "new").splitlines()[-1].split())


def test_ratio_is_the_median_of_the_ratios_within_rounds():
    found = rounds("base", 100, 200, 400) + rounds("new", 150, 400, 200)

    assert last_row(found) == "waiting records/s 200 200 1.50 0.50 to 2.00"


def test_round_that_only_one_version_finished_is_left_out():
    found = rounds("base", 100, 900) + rounds("new", 150)

    assert last_row(found) == "waiting records/s 100 150 1.50"


def test_disturbed_rounds_are_reported():
    found = rounds("base", 100) + rounds("new", 150, doubts=["other processes took 30%"])

    assert last_row(found).endswith("disturbed 1 of 1 rounds")


@pytest.mark.extended
def test_side_runs_its_own_ottla_and_variables_with_the_loads_of_the_working_tree(tmp_path):
    for package in ("ottla", "benchmarks"):
        (tmp_path / "old" / package).mkdir(parents=True)
        (tmp_path / "old" / package / "__init__.py").write_text("__version__ = '0.0.7'")
    (tmp_path / "old/ottla/__main__.py").touch()
    kind = ottla_of("base", str(tmp_path / "old"), f"SIDE=left {sys.executable}", tmp_path)
    program = "import os, ottla, benchmarks.report; print(ottla.__version__, os.environ['SIDE'])"

    printed = subprocess.check_output([*kind.python, "-c", program], cwd=ROOT, text=True)

    assert printed == "0.0.7 left\n"


def test_unknown_source_is_rejected(tmp_path):
    with pytest.raises(BenchmarkError, match="no-such-thing is neither a directory"):
        ottla_of("base", "no-such-thing", None, tmp_path)
