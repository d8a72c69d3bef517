"""The key benchmark judges each goal by two of Ottla's figures, and only if both are trusted."""

import pytest

from benchmarks.keys import rows
from benchmarks.peers.results import ETCD, OTTLA, Round


def rate(work, per_s, *, system=OTTLA, doubts=()):
    figures = {"records/s": per_s}
    return Round(work=rows.MANY_CLIENTS[work], system=system, figures=figures, doubts=doubts)


@pytest.mark.parametrize(
    ("appends", "ending"),
    [
        (rate("append", 700), "| 0.70 | ≥ 0.7: met |\n"),
        (rate("append", 690), "| 0.69 | ≥ 0.7: **missed** |\n"),
        (rate("append", 900, doubts=["busy"]), "| 0.90 | ≥ 0.7: unknown |\n"),
        (rate("append", 900, system=ETCD), "| --: |\n"),
    ],
)
def test_conditional_rate_is_judged_against_ottlas_plain_rate(appends, ending):
    assert rows.table([rate("write", 1_000), appends]).endswith(ending)


def test_rate_of_zero_gets_no_verdict():
    assert rows.table([rate("write", 0), rate("append", 0)]).endswith("| --: |\n")
