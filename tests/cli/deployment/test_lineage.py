"""Plans of 0.6.0 keep working, and the ancestry of a plan reaches its servers."""

import pytest

from ottla.cli.deployment import plan as plans
from ottla.cli.deployment.founding import check_may_found
from ottla.cli.deployment.join_file import ANCESTORS_MAX, Ancestry, JoinFile, decode, encode
from ottla.cli.deployment.layout import Installation
from ottla.cli.deployment.lineage import Witnessed, check_may_install, to_record
from ottla.cli.failure import CommandError
from ottla.model.replacing import replace

NOW_MS = 1_800_000_000_000
FIRST = plans.new_plan("prod", ["a"], now_ms=NOW_MS)


def revised(plan, minute):
    return plans.revised(plan, now_ms=NOW_MS + minute * 60_000)


def of_0_6_0(plan, minute):
    return replace(revised(plan, minute), ancestry=Ancestry())


def on_server(plan):
    return Installation(cluster=plan.cluster, server_name="a", brokers=1, ancestry=plan.ancestry)


def is_accepted(wanted, *, installed, recorded=None):
    witnessed = recorded and Witnessed(plan=to_record(recorded, "a"), hosts={})
    try:
        check_may_install(wanted, "a", installed and on_server(installed), witnessed)
    except CommandError:
        return False
    return True


def test_later_file_of_0_6_0_replaces_an_earlier_one_but_not_the_reverse():
    earlier, later = of_0_6_0(FIRST, 1), of_0_6_0(FIRST, 2)

    assert is_accepted(later, installed=earlier, recorded=earlier)
    assert not is_accepted(earlier, installed=later)
    assert not is_accepted(earlier, installed=None, recorded=later)


def test_plan_of_0_6_0_that_was_never_installed_can_be_revised():
    installed = of_0_6_0(FIRST, 1)

    assert is_accepted(revised(of_0_6_0(installed, 2), 3), installed=installed)


def test_outdated_copy_on_a_workstation_of_0_6_0_is_rejected_even_after_its_upgrade():
    shared = of_0_6_0(FIRST, 1)
    installed, outdated = revised(shared, 2), of_0_6_0(shared, 3)

    with pytest.raises(CommandError, match="upgrade Ottla on your workstation, copy"):
        check_may_install(outdated, "a", on_server(installed), None)
    assert not is_accepted(revised(outdated, 4), installed=installed)


def test_plan_that_the_cluster_never_accepted_gives_way_on_its_server():
    recorded, stray = revised(FIRST, 1), revised(FIRST, 2)

    assert is_accepted(recorded, installed=stray, recorded=recorded)
    assert not is_accepted(recorded, installed=stray, recorded=FIRST)


def test_ca_that_was_withdrawn_while_the_cluster_was_unavailable_does_not_return():
    shared = revised(plans.in_round(FIRST, plans.TRUSTING, now_ms=NOW_MS), 1)
    switched = plans.in_round(shared, plans.SWITCHING, now_ms=NOW_MS)
    stray = revised(plans.in_round(switched, plans.SETTLED, now_ms=NOW_MS), 2)
    recorded = revised(shared, 3)

    assert not is_accepted(recorded, installed=stray, recorded=recorded)


def test_recovery_from_a_server_that_missed_only_a_new_password_is_accepted():
    missed = revised(FIRST, 1)
    latest = revised(replace(missed, password=plans.new_password()), 2)

    recovered = revised(plans.recovered_plan(missed, now_ms=NOW_MS + 180_000), 3)

    assert is_accepted(recovered, installed=latest, recorded=latest)


def test_outdated_copy_is_rejected_after_a_restore_too():
    shared = revised(FIRST, 1)
    outdated = revised(plans.restored_as(shared, "A" * 22), 3)

    assert not is_accepted(outdated, installed=revised(shared, 2))


def test_recovered_plan_never_founds():
    cluster = plans.recovered_plan(FIRST, now_ms=NOW_MS).cluster

    with pytest.raises(CommandError, match="not after a recovery"):
        check_may_found(cluster, "a", None, running=(), now_ms=NOW_MS)


def test_longest_ancestry_reaches_the_server():
    plan = FIRST
    for minute in range(1, ANCESTORS_MAX + 5):
        plan = revised(plan, minute)

    content = encode(plans.join_file(plan, plan.cluster.servers[0], days=1, now_ms=NOW_MS))

    assert decode(content, JoinFile, what="", remedy="").ancestry == plan.ancestry
    assert len(plan.ancestry.revisions) == ANCESTORS_MAX
