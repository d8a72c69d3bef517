"""Snapshots of a connector for PostgreSQL: how one is requested, and how far it has come.

A request is part of the connector's settings, and the task stores its progress among its offsets.
``TableSnapshot.java`` explains how a table is copied again.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Final

import msgspec

from ottla.model.wording import counted
from ottla.tools.connect import postgres

REQUEST: Final = "ottla.snapshot.request"


class Snapshot(msgspec.Struct, frozen=True, kw_only=True):
    """The progress of the latest snapshot."""

    request: str = ""
    """The id of the latest request that the task has accepted."""
    is_initial: bool = False
    table: str = ""
    phase: str = ""
    rows: int = 0
    estimated_rows: int = 0
    """By PostgreSQL's statistics."""
    deleted_keys: int = 0
    finished_at_ms: int | None = None
    failure: str = ""

    @property
    def is_finished(self) -> bool:
        """Whether it has ended, with or without a failure."""
        return self.finished_at_ms is not None

    def __str__(self) -> str:
        amount = counted(self.rows, "row")
        if not self.is_finished and self.estimated_rows > self.rows:
            amount = f"{self.rows:,} of about {counted(self.estimated_rows, 'row')}"
        if self.deleted_keys:
            amount += f", {counted(self.deleted_keys, 'key')} deleted"
        if self.finished_at_ms is None:
            return f"in progress: {amount}" + (
                f"; {self.table}: {self.phase}" if self.table else ""
            )
        at = f"{datetime.fromtimestamp(self.finished_at_ms / 1000, UTC):%Y-%m-%d %H:%M:%S} UTC"
        return f"failed at {at}: {self.failure}" if self.failure else f"finished at {at}: {amount}"


def snapshot_in(offsets: postgres.Offsets) -> Snapshot | None:
    """Return the progress among a connector's offsets, if its task has stored any."""
    state = postgres.stored_state(offsets, "snapshot")
    return msgspec.convert(state, Snapshot, strict=False) if state else None


def predates_progress(offsets: postgres.Offsets) -> bool:
    """Whether a connector finished its snapshot with a plugin that stored no progress."""
    positions = [each["offset"] for each in offsets if "server" in each["partition"]]
    is_past = any(each.get("snapshot_completed", True) for each in positions)
    return is_past and snapshot_in(offsets) is None


def with_request(config: Mapping[str, str], request: str, tables: Sequence[str]) -> dict[str, str]:
    """Return settings that make the task copy these tables again, or all of them."""
    return {
        **postgres.upgraded(config),
        REQUEST: request,
        "ottla.snapshot.tables": postgres.table_list(tables),
    }
