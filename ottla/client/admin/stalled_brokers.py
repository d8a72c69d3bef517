"""Finds out whether a fenced broker has a stalled disk or too much work. Only that broker knows."""

import asyncio
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.model.administration import BrokerDescription
from ottla.model.errors import OttlaError

FENCED_BROKER_TIMEOUT_S: Final = 2.0
"""Most fenced brokers are down, and those on an unreachable machine never respond."""


async def describe_if_stalled(admin: Admin, broker_id: int) -> BrokerDescription | None:
    """Describe a fenced broker; ``None`` unless it responds and reports a stalled disk."""
    broker = await describe_fenced(admin, broker_id)
    return broker if broker is not None and broker.has_stalled_disk else None


async def describe_fenced(admin: Admin, broker_id: int) -> BrokerDescription | None:
    """Describe a fenced broker; ``None`` unless it responds."""
    try:
        async with asyncio.timeout(FENCED_BROKER_TIMEOUT_S):
            broker = await admin.describe_broker(
                broker_id, with_partitions=False, include_fenced=True
            )
    except OttlaError, TimeoutError:
        return None
    # Another broker may have taken over the address.
    return broker if broker.broker_id == broker_id else None
