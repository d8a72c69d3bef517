"""Finds the other groups that read a queue's topics, to warn before a change affects them."""

from collections.abc import Collection
from functools import partial

from ottla.client.admin.admin import Admin
from ottla.client.admin.lags import lags_of_groups
from ottla.client.admin.pages import in_pages
from ottla.client.admin.queue_state import describe_queues
from ottla.model.errors import OttlaError, RefusedError
from ottla.model.wording import named, plural


async def other_readers(admin: Admin, queue: str, topics: Collection[str]) -> list[str]:
    """Return the groups that read one of the topics, as far as the user may describe them.

    Raises if a coordinator is unavailable, because one of its groups may be a reader.
    """
    listed = [each for each in await admin.list_groups() if each.group_id != queue]
    groups = [each.group_id for each in listed if each.type != "share"]
    queues = [each.group_id for each in listed if each.type == "share"]
    lags = await in_pages(groups, partial(lags_of_groups, admin))
    shared = await in_pages(queues, partial(describe_queues, admin))
    for found in (*lags.values(), *shared.values()):
        if isinstance(found, OttlaError) and not isinstance(found, RefusedError):
            raise found
    return sorted(
        name
        for name, found in (*lags.items(), *shared.items())
        if not isinstance(found, OttlaError)
        and any(each.topic_partition.topic in topics for each in found.partitions)
    )


async def resend_warnings(admin: Admin, queue: str, topics: Collection[str]) -> list[str]:
    """Return the warnings about resending a queue's dead letters."""
    if not (readers := await other_readers(admin, queue, topics)):
        return []
    warning = (
        f"{plural(len(readers), 'group')} {named(readers)} also "
        f"{plural(len(readers), 'reads', 'read')} {named(sorted(topics))}, and will receive the "
        "resent records a second time"
    )
    return [warning]
