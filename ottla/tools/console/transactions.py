"""Open transactions: list them, and abort one that hangs."""

from functools import partial
from typing import Final

from starlette.responses import Response

from ottla.client.admin.pages import PAGE_ITEMS, in_pages
from ottla.client.admin.transactions import (
    ABORT_GRACE_MS,
    OPEN_STATES,
    TransactionDescription,
    TransactionListing,
    abort_described,
    describe_transactions,
)
from ottla.model.errors import InvalidTransactionStateError, OttlaError
from ottla.model.wording import counted, duration, named
from ottla.tools.console.forms import Question
from ottla.tools.console.page import Page, address, now_ms

ROWS: Final = 100

DESCRIBING_MAX_S: Final = 4.0
"""Enough for thousands of transactions. Those that are old enough to hang come first."""


async def transactions_page(page: Page) -> Response:
    """List open transactions, the oldest first, or every transactional id."""
    admin, wants_all = await page.admin(), page.asked("all") == "1"
    wanted = page.asked("find").lower()
    listed = [
        each
        for each in await admin.list_transactions(
            states=() if wants_all else OPEN_STATES, on_incomplete=page.gaps.append
        )
        if wanted in each.transactional_id.lower()
    ]
    now = now_ms()
    opened = await _opened(page, listed)
    rows = sorted(
        ((each, opened.get(each.transactional_id)) for each in listed),
        key=lambda row: (row[1] is None, (row[1] and row[1].started_at_ms) or now),
    )
    skip = page.asked_number("skip", 0, most=len(rows))
    asked = {"find": page.asked("find"), "all": "1" if wants_all else ""}
    return await page.render(
        "transactions.html",
        rows=rows[skip : skip + ROWS],
        count=len(rows),
        skip=skip,
        pages=page.pages(("transactions",), asked, skip=skip, rows=ROWS, count=len(rows)),
        hanging=[name for name, each in opened.items() if each.is_hanging(now)],
        blocking=[name for name, each in opened.items() if each.is_long_open(now)],
        find=page.asked("find"),
        wants_all=wants_all,
    )


async def abort_transaction(page: Page) -> Response:
    """Abort the transaction that the list showed, and not a later one of its producer."""
    name, admin = (await page.form()).get("id", ""), await page.admin()
    found = await admin.describe_transaction(name)
    if found.state != "Ongoing" or found.started_at_ms is None:
        raise InvalidTransactionStateError(
            f"nothing was aborted: the transaction of {name} has ended ({found.state})"
        )
    age = duration(now_ms() - found.started_at_ms)
    says = (
        f"The transaction that {name} has open now began {age} ago, and writes to "
        f"{named(found.partitions)}. If you abort it, its records are "
        "discarded, and its producer gets an error."
    )
    back = address("transactions")
    await page.confirm(
        Question("Abort this transaction", [says], found.identity, back, is_dangerous=True)
    )
    await abort_described(admin, found)
    return page.go_to("transactions", done=f"The transaction of {name} was aborted.")


async def _opened(
    page: Page, listed: list[TransactionListing]
) -> dict[str, TransactionDescription]:
    """Return the open transactions by their ids; the page says how many are missing."""
    admin = await page.admin()
    names = [each.transactional_id for each in listed if each.state in OPEN_STATES]
    if len(names) > PAGE_ITEMS:
        old = await admin.list_transactions(
            states=OPEN_STATES, longer_than_ms=ABORT_GRACE_MS, on_incomplete=lambda _: None
        )
        suspects = {each.transactional_id for each in old}
        names.sort(key=lambda name: name not in suspects)
    describe = partial(describe_transactions, admin)
    found = await in_pages(names, describe, time_max_s=DESCRIBING_MAX_S)
    if errors := [each for each in found.values() if isinstance(each, OttlaError)]:
        omitted = counted(len(errors), "open transaction")
        page.gaps.append(OttlaError(f"{omitted} could not be checked: {errors[0]}"))
    return {name: each for name, each in found.items() if not isinstance(each, OttlaError)}
