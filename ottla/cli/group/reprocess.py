"""Implements ``ottla group reprocess`` and ``ottla group restore-offsets``."""

from ottla.cli.admin_call import with_admin
from ottla.cli.arguments import AtTime
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.group.reset_offsets import target_of
from ottla.cli.output import print_table
from ottla.cli.unchanged import check_unchanged
from ottla.client.admin import reprocessing
from ottla.client.admin.admin import Admin


def reprocess(
    connection: Connection, name: str, start: AtTime | None, *, allow_missing_input: bool, yes: bool
) -> None:
    """Show the stakes, ask, and take the application back."""
    from_ms = with_admin(connection, lambda admin: target_of(admin, start)).value if start else None

    async def plan(admin: Admin) -> reprocessing.ReprocessingPlan:
        return await reprocessing.plan_reprocessing(
            admin, name, from_ms, allow_missing_input=allow_missing_input
        )

    shown = with_admin(connection, plan)
    confirm_stakes(shown.stakes, f"Reprocess group {name}?", yes=yes)
    current = check_unchanged(connection, shown, plan, yes=yes)
    with_admin(connection, lambda admin: reprocessing.reprocess(admin, current))
    print(f"group {name} reprocesses its input when you start its instances")


def restore_offsets(connection: Connection, name: str) -> None:
    """Move an application's offsets forward to its state."""
    offsets = with_admin(connection, lambda admin: reprocessing.restore_offsets(admin, name))
    if not offsets:
        print(f"no offset of group {name} is behind its state")
        return
    print_table(
        ("topic", "partition", "new"), [(*each, at) for each, at in sorted(offsets.items())]
    )
    print(f"restored the offsets of group {name}")
