"""Whatever two administrators do, there is one cluster, and nothing withdrawn returns.

``OTTLA_OPERATOR_SEEDS=2000`` tries more histories.
"""

import os

import pytest

from ottla.cli.deployment.founding import check_may_found
from ottla.cli.deployment.lineage import check_may_install
from ottla.cli.failure import CommandError
from tests.cli.deployment.operators import Site

SEEDS = range(int(os.environ.get("OTTLA_OPERATOR_SEEDS", "60")))
ACTIONS = 80


def run_history(seed):
    site = Site(seed)
    try:
        site.run(ACTIONS)
        if any(each.number not in {None, *site.removed} for each in site.machines.values()):
            site.follow_advice()
    except AssertionError as error:
        error.add_note("\n".join([f"seed {seed}:", *site.actions]))
        raise
    return site


@pytest.mark.extended
def test_nothing_withdrawn_returns_and_the_advice_leads_to_an_installed_plan():
    sites = [run_history(seed) for seed in SEEDS]

    assert sum(len(each.passwords) > 2 for each in sites) > len(sites) / 3
    assert sum(bool(each.removed) for each in sites) > len(sites) / 20


@pytest.mark.parametrize("seed", [812, 1202, 4733])
def test_two_copies_that_were_both_installed_are_reunited(seed):
    run_history(seed)


def newer_is_enough(wanted, _name, installed, _witnessed):
    if installed is not None and wanted.cluster.revision < installed.cluster.revision:
        raise CommandError("older")


def cluster_is_not_asked(wanted, name, installed, _witnessed):
    check_may_install(wanted, name, installed, None)


def any_server_founds(cluster, _name, installed, **facts):
    check_may_found(cluster, cluster.names[0], installed, **facts)


@pytest.mark.parametrize(
    ("decisions", "found"),
    [
        ({"may_install": newer_is_enough}, "withdrawn .* returns"),
        ({"may_install": cluster_is_not_asked}, "withdrawn .* returns"),
        ({"may_found": any_server_founds}, "a second cluster"),
    ],
)
def test_judge_finds_a_planted_fault(decisions, found):
    with pytest.raises(AssertionError, match=found):
        [Site(seed, **decisions).run(ACTIONS) for seed in range(200)]
