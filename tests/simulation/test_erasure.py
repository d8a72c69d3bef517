"""The profile `erasure` finishes erasures of real records, and restores backups after them."""

from collections import Counter

import pytest

from simulation.profiles import ERASURE
from simulation.scenario import run_seed

EVIDENCE = (
    *("finished erasures", "erased records", "dead letters", "restores after erasures"),
    *("restored namesakes", "recreated namesakes", "records erased from namesakes"),
)


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_seeds_pass_with_erased_records_dead_letters_and_restores():
    counts = Counter()

    for seed in range(1, 21):
        outcome = run_seed(seed, ERASURE)
        assert outcome.violation is None, seed
        assert outcome.acknowledged, seed
        counts += outcome.counts
        if all(counts[each] for each in EVIDENCE):
            return

    pytest.fail(f"one of {EVIDENCE} never happened")
