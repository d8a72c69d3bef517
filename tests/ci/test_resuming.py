"""``.ci/full --resume`` repeats what has not passed, and keeps results of one commit only."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

PATH = os.environ["PATH"]
MAKEFILE = "site:\n\t@echo ran site\nfuzz:\n\t@echo ran fuzz; test -e build/mended\n"


@pytest.fixture
def project(tmp_path):
    shutil.copytree(Path(__file__).parents[2] / ".ci", tmp_path / ".ci")
    (tmp_path / "Makefile").write_text(MAKEFILE)
    (tmp_path / ".gitignore").write_text("build\n")
    for arguments in (["init"], ["add", "."], ["commit", "-m", "Begin"]):
        git(tmp_path, *arguments)
    return tmp_path


def git(project, *arguments):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
    subprocess.run(["git", *identity, *arguments], cwd=project, check=True, capture_output=True)


def resume(project):
    command = [project / ".ci" / "full", "--resume", "site", "fuzz"]
    done = subprocess.run(command, check=False, capture_output=True, text=True, env={"PATH": PATH})
    return done.returncode, [line[4:] for line in done.stdout.splitlines() if line[:4] == "ran "]


def test_only_the_failed_part_is_repeated_and_parts_that_never_ran_are_no_success(project):
    assert resume(project) == (1, ["site", "fuzz"])
    (project / "build" / "mended").touch()

    assert resume(project) == (77, ["fuzz"])


def test_results_of_another_commit_do_not_count(project):
    resume(project)
    git(project, "commit", "--allow-empty", "-m", "Continue")

    assert resume(project) == (1, ["site", "fuzz"])


def commit_recipes(project, site, fuzz):
    (project / "Makefile").write_text(f"site:\n\t@echo ran site; {site}\nfuzz:\n\t@{fuzz}\n")
    git(project, "commit", "-am", "Continue")


def test_part_during_which_the_source_changed_is_repeated(project):
    commit_recipes(project, site="touch new.py", fuzz="true")
    resume(project)
    (project / "new.py").unlink()

    assert resume(project) == (77, ["site"])


def test_interruption_keeps_the_results_of_the_parts_that_it_did_not_reach(project):
    commit_recipes(project, site="kill -TERM $$FULL; false", fuzz="true")
    script = "export FULL=$$; .ci/full fuzz; exec .ci/full site fuzz"

    done = subprocess.run(
        ["/bin/sh", "-c", script], cwd=project, check=False, capture_output=True, env={"PATH": PATH}
    )

    rows = [line.split(b" s  ")[1] for line in done.stdout.splitlines()[-2:]]
    assert rows == [b"not run: interrupted", b"passed"]


@pytest.mark.parametrize("name", ["docs/benchmarks.md", "compat/recorded/ottla.json"])
def test_recorded_results_are_not_a_change_of_the_source(project, name):
    resume(project)
    (project / name).parent.mkdir(parents=True)
    (project / name).touch()

    assert resume(project) == (1, ["fuzz"])


def test_changed_checkout_cannot_resume(project):
    (project / "new.py").touch()

    assert resume(project) == (2, [])
