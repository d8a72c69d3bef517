"""Opens the topic of a write, and makes sure that its retention keeps the rows."""

import asyncio
import logging
from collections.abc import Callable, Sized
from contextlib import suppress
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.importing import RETENTION_SETTINGS, Import
from ottla.client.admin.logs import describe_existing
from ottla.client.loop_thread import call_once
from ottla.client.settings import ProducerSettings, connection_options
from ottla.model.administration import ConfigResource
from ottla.model.errors import TopicAuthorizationError
from ottla.model.limits import KIB

UNCHECKED_BYTES_MAX: Final = 64 * KIB
"""So few new rows are not worth a request."""

_log = logging.getLogger(__name__)


def open_topic(
    settings: ProducerSettings,
    topic: str,
    partitions_for: Callable[[str], Sized],
    size_bytes: int,
) -> None:
    """Raise :exc:`InvalidConfigError` if an existing topic would delete some of the rows.

    ``partitions_for`` is the method of a producer, which creates a missing topic.
    """
    is_compressed = settings.compression_type not in (None, "none")
    if is_compressed or size_bytes <= UNCHECKED_BYTES_MAX:
        partitions_for(topic)
        return

    async def check() -> None:
        found, resource = {}, ConfigResource.topic(topic)
        async with Admin(settings.bootstrap_servers, **connection_options(settings)) as admin:
            is_new = not await describe_existing(admin, [topic])
            partitions = len(await asyncio.to_thread(partitions_for, topic))
            with suppress(TopicAuthorizationError):  # Then the defaults are assumed.
                entries = await admin.describe_configs([resource], keys=RETENTION_SETTINGS)
                found = {each.key: each.value for each in entries[resource]}
            rows = Import(topic, found, is_new=is_new)
            await rows.keep(admin, size_bytes // partitions, _log.info)

    call_once(check())
