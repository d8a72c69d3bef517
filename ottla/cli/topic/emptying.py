"""Implements ``ottla topic empty``: counts the records, asks, and deletes them."""

from collections.abc import Sequence

from ottla.cli.admin_call import with_admin
from ottla.cli.arguments import AtTime
from ottla.cli.confirmation import confirm
from ottla.cli.connection import Connection
from ottla.cli.output import say
from ottla.client.admin.admin import Admin
from ottla.client.admin.emptying import Emptying, check_same_topic, empty_previewed, plan_emptying
from ottla.client.admin.logs import total_of
from ottla.client.admin.session import session_of


def empty_topics(
    connection: Connection, names: Sequence[str], *, before: AtTime | None, yes: bool
) -> None:
    """Show what would go, ask, and delete it."""

    async def plan(admin: Admin) -> dict[str, Emptying]:
        now_ms = await session_of(admin).metadata.brokers_time_ms()
        before_ms = None if before is None else before.earliest_ms(now_ms)
        return {name: await plan_emptying(admin, name, before_ms=before_ms) for name in names}

    async def delete(admin: Admin) -> None:
        for name, each in plans.items():
            await check_same_topic(admin, name, each.topic_id)
        for name, each in plans.items():
            if each.ends:
                await empty_previewed(admin, name, each.topic_id, each.ends)

    plans = with_admin(connection, plan)
    for remark in filter(None, (each.remark for each in plans.values())):
        say(f"warning: {remark}")
    if any(each.ends for each in plans.values()):
        total = total_of(each.deleted for each in plans.values())
        listed = ", ".join(f"{each.deleted.records:,} of {name}" for name, each in plans.items())
        confirm(f"Permanently delete {total.text()} ({listed})?", yes=yes)
        with_admin(connection, delete)
    for name, each in plans.items():
        print(f"deleted {each.deleted.text()} of topic {name}")
