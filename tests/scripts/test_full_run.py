"""``.ci/full`` runs what has not passed for this version, and reports what happened."""

import fcntl
import json
import os
import re
import signal
import subprocess
import threading
from pathlib import Path

import pytest

from ottla.model.replacing import replace
from scripts.full.__main__ import main
from scripts.full.parts import FIRST_SEED, GATE, SEED_COUNT, Part
from scripts.full.running import alone, run

CANNOT_RUN = "echo 'not run: no container engine'; exit 77"
SITE = Part("site", 30, "make site")
FUZZ = Part("fuzz", 1, "make fuzz SEEDS={seeds}")
SEEDS = Part("seeds", 1, "make seeds", is_simulation=True)
PARTS = (SITE, FUZZ)
NIGHTLY = (Part("soak", 100, "make soak"),)


class Project:
    """A checkout in the current directory, whose parts succeed unless they get a recipe."""

    def __init__(self, capture):
        self.capture = capture
        self.ran, self.table, self.commits, self.output = [], {}, {}, ""
        subprocess.run(["git", "init", "--quiet"], check=True)
        self.write(".gitignore", "build\n")
        self.write(".ci/run", "#!/bin/sh\nexec make gate\n")
        Path(".ci/run").chmod(0o755)
        self.set_version("1.0.0")
        self.recipes()

    def write(self, name, text="changed"):
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)

    def set_version(self, version):
        self.write("pyproject.toml", f'[project]\nversion = "{version}"\n')

    def recipes(self, **recipes):
        """Commit a Makefile with these recipes, and return the commit."""
        rules = [f"{target}:\n\t@{recipe}\n" for target, recipe in recipes.items()]
        self.write("Makefile", "".join([*rules, ".DEFAULT:\n\t@true\n"]))
        return self.commit()

    def commit(self):
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com"]
        subprocess.run([*git, "add", "."], check=True)
        subprocess.run([*git, "commit", "--quiet", "--allow-empty", "-m", "Continue"], check=True)
        return subprocess.check_output([*git, "rev-parse", "--short", "HEAD"], text=True).strip()

    def full(self, *arguments, parts=PARTS):
        status = main(arguments, {"release": parts, "nightly": NIGHTLY})
        self.output = self.capture.readouterr().out
        self.ran = re.findall(r"^== (\S+):", self.output, re.MULTILINE)
        rows = re.findall(r"^(\S+) +\d+\.\d  (\S+) +(.*)$", self.output, re.MULTILINE)
        self.table = {name: result for name, _, result in rows}
        self.commits = {name: commit for name, commit, _ in rows}
        return status


@pytest.fixture
def project(tmp_path, monkeypatch, capfd):
    (tmp_path / "clone").mkdir()
    monkeypatch.chdir(tmp_path / "clone")
    monkeypatch.setenv("TMPDIR", str(tmp_path))  # A real .ci/full may be running these tests.
    for name in ("LOGS", "SEED_COUNT", "FIRST_SEED"):
        monkeypatch.delenv(name, raising=False)
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
    yield Project(capfd)
    for number, handler in handlers.items():
        signal.signal(number, handler)


@pytest.mark.extended
def test_only_the_failed_part_is_repeated_and_its_failure_stays_visible(project):
    project.recipes(site="echo evidence; test -e build/mended")
    assert (project.full(), project.ran) == (1, ["site", "fuzz"])
    log = Path(project.table["site"].removeprefix("failed; see "))
    project.write("build/mended")

    assert (project.full(), project.ran) == (0, ["site"])
    assert project.table == {"site": "passed (earlier failures: 1)", "fuzz": "passed"}
    assert "evidence" in log.read_text()


@pytest.mark.extended
def test_fix_repeats_the_failed_part_the_gate_and_the_seeds_and_nothing_else(project):
    parts = (GATE, SITE, FUZZ, SEEDS)
    broken = project.recipes(site="false")
    project.full(parts=parts)
    fixed = project.recipes(site="true")

    assert project.full(parts=parts) == 0
    assert sorted(project.ran) == ["gate", "seeds", "site"]
    assert project.commits == {"gate": fixed, "site": fixed, "fuzz": broken, "seeds": fixed}


@pytest.mark.extended
def test_nothing_is_repeated_at_the_same_commit(project):
    project.full(parts=(GATE, SITE, SEEDS))

    assert (project.full(parts=(GATE, SITE, SEEDS)), project.ran) == (0, [])


def test_gate_of_an_earlier_commit_is_no_success(project):
    project.full(parts=[GATE])
    project.commit()

    assert project.full("--minutes", "0", parts=[GATE]) == 77


@pytest.mark.extended
def test_next_version_repeats_every_part(project):
    project.full()
    project.set_version("1.1.0")
    project.commit()

    assert (project.full(), project.ran) == (0, ["site", "fuzz"])


def test_tier_is_chosen_by_its_name(project):
    assert (project.full("nightly"), project.ran) == (0, ["soak"])


def test_pass_in_a_modified_checkout_is_reported_but_does_not_count_for_a_release(project):
    project.write("docs/page.md")
    assert (project.full("site"), project.commits) == (0, {"site": "modified"})
    project.commit()

    assert (project.full(), project.ran) == (0, ["site", "fuzz"])


def test_modified_checkout_cannot_be_resumed(project):
    project.write("docs/page.md")

    with pytest.raises(SystemExit, match="2"):
        project.full()

    assert "modified (docs/page.md)" in project.capture.readouterr().err


def test_simulation_runs_beside_another_part(project):
    """Each of the two blocks until the other has opened the pipe."""
    os.mkfifo("../pipe")
    project.recipes(site="cat ../pipe", seeds="echo >../pipe")

    assert project.full(parts=(SITE, SEEDS)) == 0


def test_simulation_has_the_lowest_priority(project):
    project.recipes(seeds="test $$(nice) = 19")

    assert project.full(parts=[SEEDS]) == 0


def test_failed_simulation_fails_the_run_and_shows_its_output(project):
    project.recipes(seeds="echo evidence; false")

    assert project.full(parts=(SITE, SEEDS)) == 1
    assert "evidence" in project.output


def test_gate_and_installation_end_before_other_parts_begin(project):
    project.recipes(**dict.fromkeys(("gate", "setup", "site", "seeds"), "echo $@ >>../order"))

    project.full(parts=(SEEDS, SITE, GATE))

    assert Path("../order").read_text().split()[:2] == ["gate", "setup"]


def test_part_excludes_the_parts_of_other_clones(project):
    project.recipes(site="! flock --nonblock ../ottla-full-*.lock true")

    assert project.full("site") == 0


def test_part_does_not_start_while_another_clone_runs_one(project):
    """The simulation takes no turn, so it can interrupt the wait."""
    project.recipes(seeds=f"kill -TERM {os.getpid()}")

    with alone(threading.Event()):
        status = project.full(parts=(SITE, SEEDS))

    assert (status, project.ran) == (77, ["seeds"])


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
    project.commit()

    assert played_seeds(project) == first == (FIRST_SEED, FIRST_SEED + SEED_COUNT - 1)


@pytest.mark.parametrize(("text", "first"), [("7", 7), ("", FIRST_SEED)])
def test_environment_chooses_the_first_seed_unless_it_is_empty(project, monkeypatch, text, first):
    monkeypatch.setenv("FIRST_SEED", text)

    assert played_seeds(project) == (first, first + SEED_COUNT - 1)


def test_named_part_runs_again_and_its_failure_replaces_the_pass(project):
    project.recipes(site="test ! -e build/broken")
    project.full()
    project.write("build/broken")

    assert (project.full("si*"), list(project.table)) == (1, ["site"])
    assert project.full("--minutes", "0") == 1


def test_resumed_selection_runs_only_its_parts_that_have_not_passed(project):
    project.full("fuzz")

    assert (project.full("--resume", "fuzz", "soak"), project.ran) == (0, ["soak"])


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


def test_part_during_which_the_checkout_changed_does_not_count(project):
    project.recipes(site="touch new.py")
    project.full("site")
    Path("new.py").unlink()

    assert project.full("--resume", "--minutes", "0", "site") == 77


@pytest.mark.extended
def test_interruption_stops_the_part_and_keeps_the_results_of_the_others(project):
    project.recipes(site=f"kill -TERM {os.getpid()}; exec sleep 600")
    project.full("fuzz")

    assert (project.full("site", "fuzz"), project.ran) == (77, ["site"])
    project.full("--minutes", "0")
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

    assert "no tier or part 'stie'" in capfd.readouterr().err
    assert not Path("build").exists()


def test_hosted_job_outlasts_the_limit_of_its_part(project):
    project.full("--matrix")

    assert json.loads(project.output) == [
        {"part": part.name, "minutes": part.limit_minutes + 10} for part in PARTS
    ]
