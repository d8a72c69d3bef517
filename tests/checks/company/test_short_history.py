"""A short history of the company passes; ``make company`` runs the long ones."""

import pytest

from tests.checks.company.history import play_short

pytestmark = [pytest.mark.smoke, pytest.mark.faults, pytest.mark.integration]


@pytest.mark.timeout(600)
def test_erasures_are_exact_and_true_beside_restores_and_absent_holders(tmp_path):
    play_short(tmp_path, seed=1)
