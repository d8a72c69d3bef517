"""Warns of tasks that wait under the name that a queue had in version 0.3.0.

That version ignored virtual hosts and key prefixes. A sender checks when it creates the queue. A
worker keeps checking, because old senders may outlive the old workers. The former name may also be
the queue of another application, but only 0.3.0 stored a delivery tag in its tasks.
"""

from __future__ import annotations

import asyncio
import json
import logging
import time
from contextlib import suppress
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.job_lists import list_jobs
from ottla.client.admin.logs import describe_existing
from ottla.client.admin.queue_state import describe_queue
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.client.settings import ConnectionSettings, connection_options
from ottla.model.errors import GroupAuthorizationError, OttlaError, TopicAuthorizationError
from ottla.model.wording import counted

_log = logging.getLogger("ottla.celery")

CHECK_INTERVAL_S: Final = 15
REMINDER_INTERVAL_S: Final = 600

_EXAMINED_MAX: Final = 20
"""Tasks per state. Those of 0.3.0 are usually the oldest."""

_TIMEOUT_S: Final = 3
"""A sender's caller waits for the check."""

_silent_until_s: Final[dict[str, float]] = {}
"""By topic."""


async def watch_former_name(settings: ConnectionSettings, queue: str, topic: str) -> None:
    """Run until cancelled, unless the queue's topic still has the queue's own name."""
    while topic != queue:
        with suppress(OttlaError):  # the consumers report an unavailable cluster
            async with Admin(settings.bootstrap_servers, **connection_options(settings)) as admin:
                while True:
                    await check_former_name(admin, queue, topic)
                    await asyncio.sleep(CHECK_INTERVAL_S)
        await asyncio.sleep(CHECK_INTERVAL_S)


async def check_former_name(admin: ShareGroupAdmin, queue: str, topic: str) -> None:
    """Log a warning if the queue has stranded tasks, unless one was logged recently."""
    if time.monotonic() < _silent_until_s.get(topic, 0):
        return
    count = 0
    with suppress(OttlaError, TimeoutError):
        async with asyncio.timeout(_TIMEOUT_S):
            count = await count_stranded(admin, queue)
    if count:
        _silent_until_s[topic] = time.monotonic() + REMINDER_INTERVAL_S
        _log.warning(
            "queue %s has %s and no worker. Ottla 0.3.0 sent tasks there, ignoring the URL's path "
            "and global_keyprefix, but this application now uses queue %s; upgrade all senders, "
            "and run a worker without the path and global_keyprefix until those tasks are finished",
            *(queue, counted(count, "task"), topic),
        )


async def count_stranded(admin: ShareGroupAdmin, name: str) -> int:
    """Count a queue's tasks, including scheduled ones, if it has some of 0.3.0 and no worker."""
    if not await describe_existing(admin, [name]):
        return 0
    queue = await describe_queue(admin, name)
    count = queue.unfinished + (queue.scheduled or 0)
    return count if count and not queue.members and await _may_have_old_tasks(admin, name) else 0


async def _may_have_old_tasks(admin: ShareGroupAdmin, name: str) -> bool:
    for state in ("waiting", "retrying", "scheduled"):
        try:
            page = await list_jobs(admin, name, state, cursor="", limit=_EXAMINED_MAX, search="")
        except (GroupAuthorizationError, TopicAuthorizationError):
            return True
        for job in page.jobs:
            with suppress(ValueError, TypeError, LookupError, RecursionError):
                if json.loads(job.value or b"")["properties"]["delivery_tag"]:
                    return True
    return False
