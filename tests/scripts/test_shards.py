"""``make test`` runs every module once, fails if it loses one, and lists the slowest."""

import re
import subprocess
import sys

import pytest

from tests.support.repository import ROOT

pytestmark = pytest.mark.slow

PASSES = "def test_it(): pass\n"
LOSES_AN_EXCEPTION = """
import asyncio, gc
async def fail():
    cycle = [asyncio.Future()]
    cycle[0].set_exception(ValueError())
    cycle.append(cycle)
def test_it():
    gc.disable()
    asyncio.run(fail())
"""
OPTIONS = "-q -p xdist -p tests.support.shards -p tests.support.slowest -n 2 --shards --slowest 9"


@pytest.fixture
def run(tmp_path):
    def run(*modules, marks=""):
        (tmp_path / "tests").mkdir()
        for number, source in enumerate(modules):
            (tmp_path / "tests" / f"test_{number}.py").write_text(source)
        return subprocess.run(
            [sys.executable, "-m", "pytest", *OPTIONS.split(), "-m", marks],
            cwd=tmp_path,
            env={"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
            capture_output=True,
            text=True,
            check=False,
        )

    return run


@pytest.mark.parametrize("count", [1, 5])
def test_every_module_is_imported_and_run_once(run, count):
    done = run(*["import os\nos.mkdir(__name__)\n" + PASSES + "def test_more(): pass"] * count)

    assert done.returncode == 0
    assert "[100%]" in done.stdout
    assert done.stdout.splitlines()[-1].startswith(f"{2 * count} passed in ")


def test_only_modules_whose_tests_are_all_deselected_are_not_imported(run):
    done = run(
        "import pytest, missing\npytestmark = [\n    pytest.mark.skip,\n]",
        "import pytest\npytestmark = pytest.mark.usefixtures('tmp_path')\n\n@pytest.mark.skip\n"
        "def test_first(): pass\n" + PASSES,
        marks="not (xfail or skip)",
    )

    assert done.stdout.splitlines()[-1].startswith("1 passed in ")


@pytest.mark.parametrize(
    "source",
    [
        "def test_it(): assert False",
        "def test_first(request): request.addfinalizer(lambda: 1 / 0)\n" + PASSES,
        LOSES_AN_EXCEPTION,
        "import missing",
        "import os\nos._exit(0)",
        "import os\ndef test_first(): os._exit(0)\n" + PASSES,
    ],
    ids=["failure", "teardown", "garbage", "import", "crash in collection", "crash in a test"],
)
def test_fault_in_one_shard_fails_the_run(run, source):
    assert run(PASSES, source).returncode == 1


STARTS_A_BUSY_CHILD = """
import subprocess, sys
BUSY = "import sys, time\\nwhile time.process_time() < 0.5: pass\\nprint(); sys.stdin.read()"
def test_it():
    global child
    child = subprocess.Popen([sys.executable, "-uc", BUSY], stdin=-1, stdout=-1)
    child.stdout.readline()
"""


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_module_is_charged_for_a_child_that_still_runs(run):
    done = run(STARTS_A_BUSY_CHILD, PASSES, PASSES)

    cpu_s = {name: float(s) for s, name in re.findall(r"(\S+) s CPU  tests/(\w+)", done.stdout)}
    assert cpu_s["test_0"] > 0.4 > cpu_s["test_2"]
