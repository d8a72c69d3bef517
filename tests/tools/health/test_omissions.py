"""The checks ask in pages, and what they still omit is counted and is a warning."""

import asyncio

import pytest

from ottla.cli.doctor.run import report
from ottla.client.admin.groups import GroupListing
from ottla.client.admin.pages import PAGE_ITEMS, PAGING_MAX_S, in_pages
from ottla.model.errors import GroupAuthorizationError, RequestTimedOutError
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.finding import Severity
from ottla.tools.health.group_watch import (
    REMEMBERED_MS,
    WATCH_MS,
    GroupWatch,
    likeliest_trouble_first,
)
from ottla.tools.health.omissions import Omissions
from tests.support.virtual_time import in_virtual_time
from tests.tools.health.test_checks import NOW_MS, SOUND
from tests.tools.health.test_group_watch import lag

NAMES = [f"g{number}" for number in range(10 * PAGE_ITEMS + 1)]
LATE = RequestTimedOutError("no response")


def facts_with(results, **changes):
    omissions = Omissions()
    omissions.add_failures("group", results)
    return replace(SOUND, unseen=omissions.unseen, unchecked=omissions.unchecked, **changes)


@in_virtual_time
async def test_page_that_fails_affects_only_its_own_items():
    async def describe(page):
        if NAMES[0] in page:
            raise LATE
        return dict.fromkeys(page, "seen")

    found = await in_pages(NAMES, describe)

    assert list(found.values()) == [LATE] * PAGE_ITEMS + ["seen"] * (len(NAMES) - PAGE_ITEMS)


@in_virtual_time
async def test_items_that_are_not_reached_in_time_are_counted_in_one_line_and_a_warning():
    async def describe(page):
        await asyncio.sleep(PAGING_MAX_S * 0.6)
        return dict.fromkeys(page, "seen")

    facts = facts_with(await in_pages(NAMES, describe))

    (finding,) = examine(facts)
    assert finding.severity is Severity.WARNING
    assert "did not see 1,601 of 2,001 groups (g400, " in finding.problem
    assert report(facts, [finding])[-1].endswith("the others took more than 120 seconds")


def test_what_the_user_may_not_see_is_listed_without_a_warning():
    facts = facts_with({"secret": GroupAuthorizationError("denied"), "open": "seen"})

    assert (facts.unseen, examine(facts)) == (["group secret: denied"], [])


def test_omissions_during_an_outage_are_not_a_second_finding():
    facts = facts_with({"billing": LATE}, answers={0: SOUND.answers[0]})

    assert "omissions" not in {each.check for each in examine(facts)}


def test_rebalancing_groups_are_checked_first_and_empty_ones_last():
    states = ["Empty", "Stable", "Reconciling"]
    groups = [
        GroupListing(group_id=state, type="classic", state=state, protocol_type="consumer")
        for state in states
    ]

    assert [each.state for each in likeliest_trouble_first(groups)] == states[::-1]


def rebalancing(name):
    found = lag(1, state="PreparingRebalance")
    return found._replace(group=replace(found.group, group_id=name))


@pytest.mark.extended
def test_each_of_thousands_of_groups_is_seen_to_be_stuck():
    watch, groups = GroupWatch(), [*map(rebalancing, NAMES)]
    for each in groups:
        watch.observe(each, NOW_MS)

    assert all(watch.observe(each, NOW_MS + WATCH_MS).rebalancing_ms for each in groups)


def test_group_that_is_no_longer_observed_is_forgotten():
    watch = GroupWatch()
    watch.observe(rebalancing("deleted"), NOW_MS)
    watch.observe(rebalancing("other"), NOW_MS + REMEMBERED_MS)

    assert watch.observe(rebalancing("deleted"), NOW_MS + REMEMBERED_MS).rebalancing_ms is None
