"""Explains a topic's own retention limits where they do not apply to unfinished jobs.

In a plain topic they do, so a user who sets one may expect jobs to expire.
"""

from typing import Final

from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.model.administration import ConfigResource, own_values
from ottla.model.errors import OttlaError
from ottla.model.queues import KEEP_UNFINISHED

LIMITS: Final = ("retention.ms", "retention.bytes")


async def retention_warning(admin: ShareGroupAdmin, name: str) -> str | None:
    """Return a warning if this topic has a limit, and its queue keeps jobs beyond it."""
    topic, group = ConfigResource.topic(name), ConfigResource.group(name)
    try:
        found = await admin.describe_configs([topic, group])
    except OttlaError:
        return None  # the change itself has succeeded
    limits = [
        f"{key}={value}"
        for key, value in own_values(found[topic]).items()
        if key in LIMITS and value != "-1"
    ]
    if not limits or (KEEP_UNFINISHED, "true") not in {
        (each.key, each.value) for each in found[group]
    }:
        return None
    return (
        f"queue {name} keeps unfinished jobs beyond {' and '.join(limits)}; to let them expire, "
        f"set {KEEP_UNFINISHED}=false on the queue"
    )
