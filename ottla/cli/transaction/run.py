"""Implements ``ottla transaction``."""

import time
from collections.abc import Sequence

from ottla.cli.admin_call import failing_if_incomplete, with_admin
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.output import print_facts, print_json, print_table
from ottla.cli.partitions_text import partitions_text
from ottla.client.admin.admin import Admin
from ottla.client.admin.transactions import (
    OPEN_STATES,
    TransactionDescription,
    TransactionListing,
    abort_described,
)
from ottla.model.errors import TransactionalIdNotFoundError
from ottla.model.wording import duration
from ottla.tools.stakes.deletions import of_aborting

Row = tuple[TransactionListing, TransactionDescription | None]
"""With its description, if a transaction is open."""


def list_(
    connection: Connection, *, states: Sequence[str], only_hanging: bool, as_json: bool
) -> None:
    """List transactional ids."""

    async def call(admin: Admin) -> list[Row]:
        listed = await admin.list_transactions(states=states, on_incomplete=gap)
        return [(each, await _opened(admin, each)) for each in listed]

    with failing_if_incomplete() as gap:
        _print_list(with_admin(connection, call), only_hanging=only_hanging, as_json=as_json)


def _print_list(rows: Sequence[Row], *, only_hanging: bool, as_json: bool) -> None:
    now_ms = time.time_ns() // 1_000_000
    if only_hanging:
        rows = [row for row in rows if row[1] is not None and row[1].is_hanging(now_ms)]
    if as_json:
        print_json([_listed(*row, now_ms) for row in rows])
        return
    print_table(
        ("transactional id", "state", "open for"),
        [
            (listing.transactional_id, listing.state, _open_for(description, now_ms))
            for listing, description in rows
        ],
    )


def describe(connection: Connection, names: Sequence[str], *, as_json: bool) -> None:
    """Describe transactional ids."""

    async def call(admin: Admin) -> list[TransactionDescription]:
        return [await admin.describe_transaction(name) for name in names]

    described = with_admin(connection, call)
    now_ms = time.time_ns() // 1_000_000
    if as_json:
        print_json([_as_document(each, now_ms) for each in described])
        return
    for index, each in enumerate(described):
        if index:
            print()
        print_facts(
            {
                "transactional id": each.transactional_id,
                "state": each.state,
                "producer": f"{each.producer_id}, epoch {each.producer_epoch}",
                "time-out": duration(each.timeout_ms),
                "open for": _open_for(each, now_ms) or "no transaction is open",
                "partitions": partitions_text(each.partitions) or "none",
            }
        )


def abort(connection: Connection, names: Sequence[str], *, yes: bool, as_json: bool) -> None:
    """Abort the transactions shown; those before one that cannot be aborted stay aborted."""

    async def check(admin: Admin) -> list[TransactionDescription]:
        return [await admin.describe_transaction(name) for name in dict.fromkeys(names)]

    async def call(admin: Admin) -> None:
        for each in shown:
            await abort_described(admin, each)
            if not as_json:
                print(f"aborted the open transaction of {each.transactional_id}")

    shown = with_admin(connection, check)
    confirm_stakes([stake for each in shown for stake in of_aborting(each)], "Abort?", yes=yes)
    with_admin(connection, call)
    if as_json:
        print_json([{"transactional_id": name, "aborted": True} for name in names])


async def _opened(admin: Admin, listing: TransactionListing) -> TransactionDescription | None:
    if listing.state not in OPEN_STATES:
        return None
    try:
        return await admin.describe_transaction(listing.transactional_id)
    except TransactionalIdNotFoundError:
        return None  # forgotten since


def _open_for(description: TransactionDescription | None, now_ms: int) -> str:
    if description is None or description.started_at_ms is None:
        return ""
    open_for = duration(now_ms - description.started_at_ms)
    return f"{open_for}, HANGING" if description.is_hanging(now_ms) else open_for


def _listed(
    listing: TransactionListing, description: TransactionDescription | None, now_ms: int
) -> dict[str, object]:
    return {
        "transactional_id": listing.transactional_id,
        "producer_id": listing.producer_id,
        "state": listing.state,
        "started_at_ms": None if description is None else description.started_at_ms,
        "hanging": description is not None and description.is_hanging(now_ms),
    }


def _as_document(described: TransactionDescription, now_ms: int) -> dict[str, object]:
    return {
        "transactional_id": described.transactional_id,
        "producer_id": described.producer_id,
        "producer_epoch": described.producer_epoch,
        "state": described.state,
        "timeout_ms": described.timeout_ms,
        "started_at_ms": described.started_at_ms,
        "hanging": described.is_hanging(now_ms),
        "partitions": [
            {"topic": topic, "partition": number} for topic, number in described.partitions
        ],
    }
