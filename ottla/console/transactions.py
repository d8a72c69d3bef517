"""Open transactions: list them, and abort one that hangs."""

from __future__ import annotations

from typing import Final

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.transactions import TransactionDescription, TransactionListing
from ottla.console.page import Page, now_ms
from ottla.model.errors import OttlaError
from ottla.runtime.bounded_map import for_each

ROWS: Final = 100
OPEN_STATES: Final = ("Ongoing", "PrepareCommit", "PrepareAbort")

DESCRIBED_AT_ONCE: Final = 16
"""Each is a request to a coordinator."""

DESCRIBED_MAX: Final = 500
"""A healthy cluster has fewer long-running transactions."""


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
    opened = await _opened(admin, listed)
    now = now_ms()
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
        find=page.asked("find"),
        wants_all=wants_all,
        done=page.asked("aborted"),
    )


async def abort_transaction(page: Page) -> Response:
    """Abort the open transaction of a transactional id."""
    name = (await page.form()).get("id", "")
    await (await page.admin()).abort_transaction(name)
    return page.go_to("transactions", aborted=name)


async def _opened(
    admin: Admin, listed: list[TransactionListing]
) -> dict[str, TransactionDescription]:
    """Return the transactions that are open, by their ids, if their coordinators respond."""
    names = [each.transactional_id for each in listed if each.state in OPEN_STATES]

    async def described(name: str) -> TransactionDescription | None:
        try:
            return await admin.describe_transaction(name)
        except OttlaError:  # expired since, or its coordinator is unavailable
            return None

    found = await for_each(names[:DESCRIBED_MAX], described, at_once=DESCRIBED_AT_ONCE)
    return {each.transactional_id: each for each in found if each is not None}
