"""``.ci/full --resume`` repeats what has not passed, and keeps results of one commit only."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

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


def test_changed_checkout_cannot_resume(project):
    (project / "new.py").touch()

    assert resume(project) == (2, [])
