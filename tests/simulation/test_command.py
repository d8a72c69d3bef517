"""``make simulate`` runs seeds, and prints what a failing one violates and how to repeat it."""

import re

import pytest

from simulation.profiles import TRANSACTIONS
from simulation.report import summary
from simulation.scenario import run_seed
from tests.simulation.command import run


@pytest.mark.slow
def test_seeds_that_keep_all_promises_end_in_one_line(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["--seeds", "5"]) == 0

    assert capsys.readouterr().out.startswith("1 seed, 0 failed: ")


@pytest.mark.slow
def test_a_seed_that_breaks_one_is_reported_with_the_command_that_plays_it_again(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert run(["--seeds", "1-3", "--fault", "early-acknowledgement"]) == 1

    output = capsys.readouterr().out
    assert "AcknowledgedIsDurable: " in output
    again = r"repeat it with: make simulate SEEDS=\d FAULT=early-acknowledgement\n"
    assert re.search(again, output) is not None


def test_known_faults_are_listed(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["--fault", "list"]) == 0

    assert "forgotten-vote\ta vote is not persisted\n" in capsys.readouterr().out


@pytest.mark.parametrize("seeds", ["9-3", "some", "1-", ""])
def test_what_is_no_range_of_seeds_is_refused(
    seeds: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["--seeds", seeds]) == 2

    assert "specify a seed, or a range such as 1-200" in capsys.readouterr().err


def test_an_unknown_fault_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["--fault", "gremlins"]) == 2

    assert "'gremlins' is not one of 'list', " in capsys.readouterr().err


@pytest.mark.slow
def test_profile_chooses_the_history_of_a_seed(capsys):
    assert run(["--seeds", "5", "--profile", "transactions"]) == 0

    assert capsys.readouterr().out == summary([run_seed(5, TRANSACTIONS)]) + "\n"


def test_unknown_profile_is_rejected_with_the_known_ones(capsys):
    assert run(["--profile", "calm"]) == 2

    assert "'calm' is not one of 'usual', 'transactions'" in capsys.readouterr().err


def test_profile_and_planted_fault_exclude_each_other(capsys):
    assert run(["--profile", "usual", "--fault", "forgotten-vote"]) == 2

    assert "specify --fault or --profile" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_seeds_played_at_the_same_time_are_reported_in_order(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert run(["--seeds", "1-4", "--verbose", "--jobs", "2"]) == 0
    at_the_same_time = capsys.readouterr().out

    assert run(["--seeds", "1-4", "--verbose", "--jobs", "1"]) == 0
    assert capsys.readouterr().out == at_the_same_time
