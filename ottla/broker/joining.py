"""The steps of a broker's start that need a majority of the voters.

Each but the last waits for as long as it takes, and periodically logs what it is waiting for.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import count
from typing import Final

from ottla.broker.wiring import (
    BrokerParts,
)
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.waiting import wait_for_event
from ottla.controller.requests import RegisterBroker
from ottla.model.errors import (
    RequestTimedOutError,
    RetriableError,
)
from ottla.model.metadata_levels import LEVEL_MIN

WAITING_FOR_QUORUM = Event("broker.waiting_for_quorum", Severity.WARNING)

QUORUM_REMINDER_MS: Final = 10_000
"""How often a starting broker logs that it is waiting for a majority of the voters."""

UPGRADE_CHECK_MS: Final = 250
"""How often a starting broker checks whether older brokers keep it waiting."""

CONFIRMATION_WAIT_MS: Final = 1_000
"""Peers that run are heard within milliseconds."""

VOTERS_WAIT_MS: Final = 10_000
"""A voter that is starting takes part in elections before its first heartbeat."""


async def join_cluster(parts: BrokerParts) -> None:
    """Wait until the cluster has an id and a level that we serve at, and check that it is ours.

    Raises :exc:`UnsupportedVersionError` if brokers of an older version prevent its migration.
    """
    control = parts.control
    for attempt in count(1):
        try:
            image = await control.applied.wait_for(
                lambda image: image.metadata_level >= LEVEL_MIN,
                timeout_ms=UPGRADE_CHECK_MS,
                what="the metadata",
            )
            break
        except RequestTimedOutError:
            control.driver.check_upgrade()
            if attempt % (QUORUM_REMINDER_MS // UPGRADE_CHECK_MS) == 0:
                _log_what_is_awaited(parts, "no contact with a majority of the voters")
    if control.is_sole_voter:
        # Then everything that was ever committed is applied.
        await control.driver.wait_active()
    await asyncio.get_running_loop().run_in_executor(
        parts.log_thread, parts.logs.join_cluster, image.cluster_id
    )


async def register(parts: BrokerParts, request: RegisterBroker) -> None:
    """Register the broker with the controller."""
    membership = parts.control.membership
    await until_controlled(
        partial(membership.register, request, timeout_ms=QUORUM_REMINDER_MS), parts
    )


async def unfence(parts: BrokerParts) -> None:
    """Ask the controller to let the broker lead and follow."""
    await until_controlled(
        partial(parts.control.membership.unfence, timeout_ms=QUORUM_REMINDER_MS), parts
    )


async def wait_confirmed(parts: BrokerParts) -> None:
    """Wait briefly for peers to confirm the time, so that the first records are stamped by it."""
    views = parts.control.views
    if not parts.control.is_sole_voter:  # A majority of the voters runs, or we would be fenced.
        await wait_for_event(views.heard, VOTERS_WAIT_MS)
    await wait_for_event(views.confirmed, CONFIRMATION_WAIT_MS)


async def until_controlled(work: Callable[[], Awaitable[object]], parts: BrokerParts) -> None:
    """Do what needs a controller, however long there is none."""
    while True:
        try:
            await work()
        except RetriableError as error:
            _log_what_is_awaited(parts, str(error))
        else:
            return


def _log_what_is_awaited(parts: BrokerParts, reason: str) -> None:
    emit(
        WAITING_FOR_QUORUM,
        voters=sorted(parts.control.voters.ids),
        linked=sorted(parts.control.links.present),
        reason=reason,
    )
