"""The gate and pytest report what happened: a check that did not run is never a success."""

import fcntl
import os
import shutil
import subprocess
import sys

import pytest

from tests.support.repository import ROOT

pytestmark = pytest.mark.slow

CANNOT_RUN = "echo 'not run: no container engine'; exit 77"


@pytest.fixture
def script(tmp_path):
    """Run a script of .ci in a project whose targets succeed, except those given a recipe."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")

    def run(name, *arguments, **recipes):
        rules = [f"{target}:\n\t@echo $@ >> ran; {recipe}" for target, recipe in recipes.items()]
        (tmp_path / "Makefile").write_text("\n".join([*rules, ".DEFAULT:\n\t@echo $@ >> ran\n"]))
        return subprocess.run(
            [tmp_path / ".ci" / name, *arguments],
            env={"PATH": os.environ["PATH"]},
            capture_output=True,
            text=True,
            check=False,
        )

    return run


def test_gate_passes_if_all_steps_do(script):
    done = script("run")

    assert done.returncode == 0
    assert "The gate passed" in done.stdout


@pytest.mark.parametrize(
    "target", ["setup", "check", "test", "smoke", "smoke-streams", "compat", "simulate"]
)
@pytest.mark.parametrize("recipe", ["false", CANNOT_RUN], ids=["failed", "not run"])
def test_gate_fails_at_a_step_that_does_not_pass_and_does_not_retry_it(
    script, tmp_path, target, recipe
):
    done = script("run", **{target: recipe})

    assert done.returncode == 1
    assert f"in: make {target}" in done.stdout
    assert (tmp_path / "ran").read_text().split().count(target) == 1


def test_gate_that_fails_stops_its_steps_in_the_background(script, tmp_path):
    os.mkfifo(tmp_path / "started")

    script("run", check="flock held sh -c 'echo >started; sleep 600'", test="cat started; false")

    with (tmp_path / "held").open() as held:
        fcntl.flock(held, fcntl.LOCK_EX)  # times out while the step runs


SKIPPED_TEST = "import pytest\ndef test_a(): pass\ndef test_b(): pytest.skip('no Java')\n"
SKIPPED_MODULE = "import pytest\npytest.skip('no Java', allow_module_level=True)\n"


@pytest.mark.parametrize(
    ("source", "status"),
    [(SKIPPED_TEST, 77), (SKIPPED_MODULE, 77), (SKIPPED_TEST + "def test_c(): assert False\n", 1)],
    ids=["test", "module", "beside a failure"],
)
def test_skip_is_reported_as_not_run(tmp_path, source, status):
    (tmp_path / "test_it.py").write_text(source)

    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "tests.support.no_skips", "--no-skips"],
        cwd=tmp_path,
        env={"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == status
    assert "\nnot run: no Java\n" in done.stdout
