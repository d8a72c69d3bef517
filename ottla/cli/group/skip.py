"""``ottla group skip``: says what will happen, asks for confirmation, and commits."""

import re
from functools import partial

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.unchanged import check_unchanged
from ottla.client.admin.skipping import plan_skip, skip
from ottla.model.ids import TopicPartition


def skip_record(connection: Connection, name: str, place: str, *, yes: bool) -> None:
    """Skip the record at ``TOPIC:PARTITION:OFFSET``."""
    if not (parts := re.fullmatch(r"([^:]+):(\d{1,9}):(\d{1,18})", place)):
        raise CommandError(f"{place!r} is not TOPIC:PARTITION:OFFSET, such as orders:0:7")
    partition = TopicPartition(parts[1], int(parts[2]))
    plan = partial(plan_skip, group=name, partition=partition, offset=int(parts[3]))
    planned = with_admin(connection, plan)
    for sentence in planned.effect():
        say(sentence)
    confirm("Skip this record?", yes=yes)
    check_unchanged(connection, planned, plan, yes=yes)
    with_admin(connection, lambda admin: skip(admin, planned))
    print(f"group {name} skips {planned.place}")
