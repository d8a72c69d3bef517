"""A run passes only if all its suites ran, and a recorded score names its own date and commit."""

import subprocess
from contextlib import contextmanager

import pytest

from compat import page, record
from compat.__main__ import keep, main, report
from compat.checkout import NoCommitError, clean_commit
from compat.expectations import Expectations
from compat.installation import REQUIREMENTS, ROOT
from compat.results import CaseResult, Outcome
from compat.runner import Runner
from compat.suites import SUITES
from compat.suites.scenarios import run_scenario
from compat.suites.suite import Suite
from compat.targets import external
from compat.verdict import NotAvailableError, SetupFailedError

ERRORS = {"missing": NotAvailableError("no Java"), "corrupt": SetupFailedError("wrong checksum")}


def install(component):
    raise ERRORS[component]


def suite(name, *outcomes, needs=(), then=None, title=None):
    def cases(run):
        for number, outcome in enumerate(outcomes):
            yield CaseResult(suite=run.suite, case=f"case {number}", outcome=outcome)
        if then:
            install(then)

    return Suite(name=name, title=title or name, needs=needs, cases=cases)


def ran(directory, *suites, start=None, case=None):
    runner = Runner(
        start=start or external("unused"),
        directory=directory,
        expected=Expectations(target="ottla", left_out=(), may_fail=()),
        install=install,
        case=case,
    )
    runner.run(suites)
    return runner


def git(root, *arguments):
    identity = ("-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "commit.gpgsign=false")
    subprocess.run(["git", "-C", root, *identity, *arguments], check=True, capture_output=True)


@pytest.fixture
def clone(tmp_path):
    root = tmp_path / "clone"
    (root / "docs").mkdir(parents=True)
    (root / "compat").mkdir()
    for name in ("code.py", "compat/suite.py", "docs/compatibility.md"):
        (root / name).write_text("first")
    git(root, "init")
    git(root, "add", ".")
    git(root, "commit", "-m", "First")
    return root


def recorded(clone, *suites):
    file = clone / "compat" / "recorded" / "ottla.json"
    keep(ran(clone.parent, *suites), file, clone, clean_commit(clone))
    return record.read(file)


@pytest.mark.parametrize(
    ("other", "status"),
    [
        (suite("b", Outcome.PASSED), 0),
        (suite("b", Outcome.FAILED), 1),
        (suite("b", needs=["missing"]), 77),
        (suite("b", needs=["corrupt"]), 1),
        (suite("b", Outcome.PASSED, Outcome.NOT_RUN), 77),
        (suite("b", Outcome.FAILED, Outcome.NOT_RUN), 1),
        (suite("b", Outcome.PASSED, then="missing"), 77),
        (suite("b", Outcome.PASSED, then="corrupt"), 1),
        (suite("b"), 1),
    ],
)
def test_status_is_that_of_the_worst_suite(tmp_path, other, status):
    suites = (other, suite("a", Outcome.PASSED))

    assert report(ran(tmp_path, *suites), suites) == status


def test_each_suite_that_was_not_run_has_one_line(tmp_path, capsys):
    suites = (suite("a", needs=["missing"]), suite("b", Outcome.NOT_RUN, Outcome.NOT_RUN))

    report(ran(tmp_path, *suites), suites)

    lines = [line for line in capsys.readouterr().out.splitlines() if "not run:" in line]
    assert lines == ["not run: a: no Java", "not run: b: case 0; case 1"]


def test_filter_that_matches_no_case_is_not_run(tmp_path):
    suites = [suite("a")]

    assert report(ran(tmp_path, *suites, case="typo"), suites) == 77


def test_suites_are_not_run_if_their_target_is_not_available(tmp_path):
    @contextmanager
    def start(shape, directory):
        yield install("missing")

    suites = [suite("a", Outcome.PASSED)]

    assert report(ran(tmp_path, *suites, start=start), suites) == 77


def test_scenario_that_crashes_after_a_passed_step_fails(tmp_path):
    program = ("sh", "-c", "echo ok first; exit 3")
    suites = [Suite(name="a", title="a", needs=(), cases=lambda run: run_scenario(run, program))]

    assert report(ran(tmp_path, *suites), suites) == 1


def test_suites_of_the_gate_install_nothing():
    names = ("confluent-kafka", "aiokafka", "kafka-python-client", "grpc")

    assert [need for name in names for need in SUITES[name].needs] == []


@pytest.mark.parametrize("client", ["confluent-kafka", "aiokafka", "kafka-python"])
def test_client_has_the_same_pin_in_both_environments(client):
    def pins(file):
        return [line for line in file.read_text().splitlines() if line.startswith(f"{client}==")]

    assert pins(ROOT / "constraints.txt") == pins(REQUIREMENTS / "python-clients.txt") != []


def test_each_suite_keeps_the_commit_of_its_own_run(clone):
    first = clean_commit(clone)
    recorded(clone, suite("a", Outcome.PASSED), suite("b", Outcome.FAILED, Outcome.FAILED))
    git(clone, "commit", "--allow-empty", "-m", "Second")

    found = recorded(clone, suite("b", Outcome.PASSED))

    assert (found.suites["a"].commit, found.suites["b"].commit) == (first, clean_commit(clone))
    assert [each.outcome for each in found.results] == [Outcome.PASSED] * 2


@pytest.mark.parametrize(
    "incomplete",
    [
        suite("a", needs=["missing"]),
        suite("a", needs=["corrupt"]),
        suite("a", Outcome.PASSED, Outcome.NOT_RUN),
        suite("a", Outcome.PASSED, then="corrupt"),
    ],
)
def test_incomplete_run_does_not_replace_a_record(clone, incomplete):
    before = recorded(clone, suite("a", Outcome.FAILED))

    assert recorded(clone, incomplete) == before


def test_rewritten_page_does_not_count_as_a_modification(clone):
    commit = clean_commit(clone)
    (clone / "docs" / "compatibility.md").write_text("second")

    assert clean_commit(clone) == commit


@pytest.mark.parametrize("name", ["code.py", "compat/suite.py", "untracked.py"])
def test_modified_checkout_is_rejected_before_the_run(clone, name, capsys):
    (clone / name).write_text("second")

    assert main(["--only", "grpc", "--update-docs"], clone) == 1
    output = capsys.readouterr()
    assert (output.out, f"modified ({name})" in output.err) == ("", True)


def test_commit_during_the_run_is_rejected(clone):
    commit, runner = clean_commit(clone), ran(clone.parent, suite("a", Outcome.PASSED))
    git(clone, "commit", "--allow-empty", "-m", "Second")

    with pytest.raises(NoCommitError, match="moved"):
        keep(runner, clone.parent / "record.json", clone, commit)


@pytest.mark.parametrize("partial", ["--quick", "--case=groups"])
@pytest.mark.parametrize("recording", ["--record", "--update-docs"])
def test_partial_run_cannot_be_recorded(tmp_path, partial, recording, capsys):
    with pytest.raises(SystemExit):
        main([partial, recording], tmp_path)

    assert "only whole suites" in capsys.readouterr().err


def test_results_of_apache_kafka_cannot_be_recorded(tmp_path, capsys):
    with pytest.raises(SystemExit):
        main(["--target=kafka", "--record"], tmp_path)

    assert "only Ottla's results" in capsys.readouterr().err


def page_of(**commits):
    suites = {
        name: record.Measured(date="2027-01-02", commit=commit, version="1.0")
        for name, commit in commits.items()
    }
    results = [CaseResult(suite=name, case="a", outcome=Outcome.PASSED) for name in commits]
    return page.text(record.Record(suites=suites, results=results))


def test_page_names_the_commit_of_all_suites_in_one_sentence():
    sentence = "\nAll suites ran against Ottla 1.0 at commit `abc`, on 2027-01-02.\n"

    assert sentence in page_of(kcat="abc", java="abc")


def test_page_names_each_suite_of_another_commit():
    sentence = (
        "\nThe suites ran against Ottla 1.0 at commit `abc`, on 2027-01-02, with these exceptions: "
        "`kcat` ran against Ottla 1.0 at commit `def`, on 2027-01-02.\n"
    )

    assert sentence in page_of(kcat="def", java="abc", grpc="abc")


def test_page_names_the_version_that_was_tested_and_not_the_current_pin(clone):
    older = suite("kcat", Outcome.PASSED, title="kcat 1.0")

    assert "| kcat 1.0 | `kcat` | 1 of 1 |" in page.text(recorded(clone, older))


def test_page_agrees_with_the_record():
    assert page.PATH.read_text() == page.text(record.read(record.PATH)), "run python -m compat.page"
