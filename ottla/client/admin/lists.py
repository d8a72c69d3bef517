"""Collects a list of groups or transactions from all coordinators.

Each broker lists only what it coordinates, and names those partitions of the coordinators' topic.
While one of them moves or has no leader, no broker names it, and all are asked again.
"""

from collections.abc import Callable
from typing import Final

from ottla.client.admin.session import AdminSession, Method
from ottla.client.backoff import Retries
from ottla.model.errors import CoordinatorNotAvailableError, OttlaError
from ottla.model.wording import named, plural
from ottla.v1.groups_pb2 import ListGroupsResponse
from ottla.v1.transactions_pb2 import ListCommitsResponse, ListTransactionsResponse

INCOMPLETE_WAIT_MS: Final = 2_000
"""For a caller that can use an incomplete list. A move takes some tenths of a second."""


OnIncomplete = Callable[[OttlaError], None] | None


async def from_all_coordinators[
    Request,
    Response: (ListGroupsResponse, ListTransactionsResponse, ListCommitsResponse),
](
    session: AdminSession,
    method: Method[Request, Response],
    request: Request,
    *,
    topic: str,
    on_incomplete: OnIncomplete,
) -> list[Response]:
    """Return responses that cover all partitions of ``topic``.

    If there are none in time, raise the error, or pass it to ``on_incomplete`` and return the last.
    """
    timeout_ms = session.settings.request_timeout_ms
    if on_incomplete is not None:
        timeout_ms = min(timeout_ms, INCOMPLETE_WAIT_MS)
    retries = Retries(session.connections, timeout_ms, from_first_failure=True)
    while True:
        responses = await session.call_every(method, request)
        count = max((each.coverage.partition_count for each in responses), default=0)
        missing = set(range(count)).difference(*(each.coverage.partitions for each in responses))
        if not missing:
            return responses
        if not await retries.wait():
            break
    error = CoordinatorNotAvailableError(
        f"the list is incomplete, because {plural(len(missing), 'partition')} "
        f"{named([str(each) for each in sorted(missing)])} of {topic} "
        f"{plural(len(missing), 'has', 'have')} no coordinator; start the brokers that are down"
    )
    if on_incomplete is None:
        raise error
    on_incomplete(error)
    return responses
