"""``.ci/full`` runs what has not passed on this source, and reports what happened."""

import fcntl
import json
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from ottla.model.replacing import replace
from scripts.full.__main__ import main
from scripts.full.parts import FIRST_SEED, Part
from scripts.full.running import run

CANNOT_RUN = "echo 'not run: no container engine'; exit 77"
PARTS = (
    Part("site", 30, "make site", "docs/*"),
    Part("fuzz", 1, "make fuzz SEEDS={seeds}", "tests/wire/*"),
)


class Project:
    """A checkout in the current directory, whose two parts succeed unless they get a recipe."""

    def __init__(self, capture):
        self._capture = capture
        self.ran, self.table, self.output = [], {}, ""
        subprocess.run(["git", "init", "--quiet"], check=True)
        self.write(".gitignore", "build\n")
        self.recipes()

    def write(self, name, text="changed"):
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)

    def recipes(self, site="true", fuzz="true"):
        self.write("Makefile", f"site:\n\t@{site}\nfuzz:\n\t@{fuzz}\n")

    def commit(self):
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com"]
        subprocess.run([*git, "add", "."], check=True)
        subprocess.run([*git, "commit", "--quiet", "-m", "Continue"], check=True)

    def full(self, *arguments, parts=PARTS):
        status = main(arguments, parts)
        self.output = self._capture.readouterr().out
        self.ran = re.findall(r"^== (\S+):", self.output, re.MULTILINE)
        self.table = dict(re.findall(r"^(\S+) +\d+ s  (.*)$", self.output, re.MULTILINE))
        return status


@pytest.fixture
def project(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    for name in ("LOGS", "SEED_COUNT", "FIRST_SEED"):
        monkeypatch.delenv(name, raising=False)
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
    yield Project(capfd)
    for number, handler in handlers.items():
        signal.signal(number, handler)


def test_only_the_failed_part_is_repeated_and_its_failure_stays_visible(project):
    project.recipes(site="echo evidence; test -e build/mended")
    assert (project.full(), project.ran) == (1, ["site", "fuzz"])
    log = Path(project.table["site"].removeprefix("failed; see "))
    project.write("build/mended")

    assert (project.full(), project.ran) == (0, ["site"])
    assert project.table == {"site": "passed (earlier failures: 1)", "fuzz": "passed"}
    assert "evidence" in log.read_text()


@pytest.mark.parametrize(
    ("name", "repeated"),
    [
        ("ottla/new.py", ["site", "fuzz"]),
        ("docs/page.md", ["site"]),
        ("tests/wire/fuzz.py", ["fuzz"]),
        ("CHANGELOG.md", []),
        ("compat/recorded/ottla.json", []),
    ],
)
def test_commit_repeats_the_parts_that_it_can_affect(project, name, repeated):
    project.commit()
    project.full()
    project.write(name)
    project.commit()

    assert (project.full(), project.ran) == (0, repeated)


def test_pass_with_an_uncommitted_input_does_not_count_for_its_commit(project):
    project.commit()
    project.write("docs/page.md")
    project.full()
    project.commit()

    assert (project.full(), project.ran) == (0, ["site"])


def test_changed_command_repeats_a_part_and_a_changed_duration_does_not(project):
    project.full()

    project.full(parts=[replace(PARTS[0], minutes=9), replace(PARTS[1], command="make fuzz")])

    assert project.ran == ["fuzz"]


def test_pass_with_fewer_seeds_does_not_count(project, monkeypatch):
    monkeypatch.setenv("SEED_COUNT", "1")
    project.full()
    monkeypatch.delenv("SEED_COUNT")

    assert (project.full(), project.ran) == (0, ["fuzz"])


def test_environment_cannot_narrow_a_part(project, monkeypatch):
    monkeypatch.setenv("QUICK", "1")
    project.recipes(site='test -z "$(QUICK)"')

    assert project.full("site") == 0


def played_seeds(project):
    project.full("fuzz")
    return tuple(map(int, re.findall(r"SEEDS=(\d+)-(\d+)", project.output)[0]))


def test_seeds_repeat_after_a_fix(project):
    first = played_seeds(project)
    project.write("ottla/new.py")

    assert played_seeds(project) == first == (FIRST_SEED, FIRST_SEED + 49)


@pytest.mark.parametrize(("text", "first"), [("7", 7), ("", FIRST_SEED)])
def test_environment_chooses_the_first_seed_unless_it_is_empty(project, monkeypatch, text, first):
    monkeypatch.setenv("FIRST_SEED", text)

    assert played_seeds(project) == (first, first + 49)


def test_named_part_runs_again_and_its_failure_replaces_the_pass(project):
    project.recipes(site="test ! -e build/broken")
    project.full()
    project.write("build/broken")

    assert (project.full("si*"), list(project.table)) == (1, ["site"])
    assert project.full("--minutes", "0") == 1


def test_resumed_selection_is_no_success_while_other_parts_have_not_run(project):
    project.full("fuzz")

    assert (project.full("--resume", "fuzz"), project.ran) == (77, [])


def test_budget_runs_what_fits_and_the_next_run_continues(project):
    assert (project.full("--minutes", "29"), project.ran) == (77, ["fuzz"])
    assert "1 of 2 parts, which take about 30 minutes" in project.output
    assert (project.full("--minutes", "30"), project.ran) == (0, ["site"])


def test_part_that_could_not_run_is_no_success_and_is_repeated(project):
    project.recipes(site=CANNOT_RUN)
    project.full()

    assert (project.full(), project.ran) == (77, ["site"])
    assert project.table["site"] == "not run: no container engine"


def test_part_that_fails_and_also_skips_something_has_failed_which_outranks_not_run(project):
    project.recipes(site="echo 'not run: no Java'; exit 1", fuzz=CANNOT_RUN)

    assert project.full() == 1
    assert project.table["site"].startswith("failed")


def test_part_during_which_its_source_changed_has_passed_on_neither_source(project):
    project.recipes(site="touch new.py")
    assert project.full("site") == 77
    Path("new.py").unlink()

    assert project.full("--minutes", "0", "site") == 77


def test_interruption_stops_the_part_and_keeps_the_results_of_the_others(project):
    project.recipes(site=f"kill -TERM {os.getpid()}; exec sleep 600")
    project.full("fuzz")

    assert (project.full("site", "fuzz"), project.ran) == (77, ["site"])
    assert project.table == {"site": "not run: interrupted", "fuzz": "passed"}


def test_part_fails_at_its_limit_and_its_processes_are_stopped(tmp_path):
    held = tmp_path / "held"
    held.touch()
    command = ["sh", "-c", f"trap 'exit 0' INT; flock {held} sleep 600 & wait"]

    result = run(command, tmp_path / "log", 0.1, lambda: False)

    assert result.startswith("failed: stopped at its limit")
    with held.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # times out while a process of the part runs


def test_unknown_part_is_rejected_before_anything_runs(project, capfd):
    with pytest.raises(SystemExit, match="2"):
        project.full("fuzz", "stie")

    assert "no part 'stie'" in capfd.readouterr().err
    assert not Path("build").exists()


def test_hosted_job_outlasts_the_limit_of_its_part(project):
    project.full("--matrix")

    assert json.loads(project.output) == [
        {"part": part.name, "minutes": part.limit_minutes + 10} for part in PARTS
    ]
