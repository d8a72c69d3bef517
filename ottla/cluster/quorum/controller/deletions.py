"""Reports completed deletions of records; :mod:`ottla.controller.deletions` explains why."""

from collections.abc import Sequence
from typing import Final

from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.requests import Deletion, RecordDeletions
from ottla.model.errors import OttlaError

RECORD_TIMEOUT_MS: Final = 2_000
"""How long a deletion waits for the controller. A majority elects a new one well within it."""

NOT_RECORDED: Final = Event("controller.deletion_not_recorded", Severity.WARNING)


async def record_deletions(
    controller: ControllerClient, deletions: Sequence[Deletion], *, timeout_ms: int
) -> None:
    """Have the controller record deletions that are durable on all in-sync replicas.

    They succeed even if that fails: deleting records frees the full disk that stops a controller.
    """
    request = RecordDeletions(deletions=tuple(deletions))
    try:
        await controller.serve(request, timeout_ms=min(timeout_ms, RECORD_TIMEOUT_MS))
    except OttlaError as error:
        emit(NOT_RECORDED, partitions=len(deletions), reason=str(error))
