"""Sends requests about jobs to the broker that has them, through changes of leader."""

from collections.abc import Awaitable, Callable

from ottla.client.admin.session import AdminSession, Method
from ottla.client.backoff import Retries
from ottla.client.routing import no_leader
from ottla.model.errors import LeaderNotAvailableError, OttlaError, UnknownTopicOrPartitionError
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.v1 import share_groups_pb2 as pb


async def ask_leader[Request, Response](
    session: AdminSession,
    partition: TopicPartition,
    method: Method[Request, Response],
    request: Request,
) -> Response:
    """Return the response of a partition's leader."""

    async def attempt() -> Response:
        timeout_ms = session.settings.request_timeout_ms
        await session.metadata.topic(partition.topic, timeout_ms=timeout_ms)
        leader = session.metadata.snapshot.leader_of(partition)
        broker_id = NO_BROKER if leader is None else leader.broker_id
        return await _call(session, broker_id, str(partition), method, request)

    return await _with_retries(session, attempt)


async def ask_scheduler[
    Request,
    Redirecting: (pb.ListScheduledResponse, pb.ChangeScheduledResponse),
](session: AdminSession, method: Method[Request, Redirecting], request: Request) -> Redirecting:
    """Return the response of the broker that has the scheduled records.

    Asking for the metadata of their topic would create it, and needs a right on it.
    """

    async def attempt() -> Redirecting:
        response = await session.call_any(method, request)
        if response.HasField("redirect_to"):
            response = await _call(session, response.redirect_to, "the schedule", method, request)
        if response.HasField("redirect_to"):
            raise LeaderNotAvailableError("the leader of the schedule is changing; retry")
        return response

    return await _with_retries(session, attempt)


async def count_scheduled(session: AdminSession, topic: str) -> int:
    """Return the number of pending scheduled records for a topic."""
    total, _ = await schedule_end(session, topic)
    return total


async def change_scheduled(session: AdminSession, request: pb.ChangeScheduledRequest) -> int:
    """Return the number of changed records; a purge takes as many requests as it needs."""
    count = 0
    while True:
        done = await ask_scheduler(session, lambda to: to.share_groups.ChangeScheduled, request)
        count += done.count
        if not done.resume_before:
            return count
        request.before_offset = done.resume_before


async def schedule_end(session: AdminSession, topic: str) -> tuple[int, int]:
    """Return the number of a topic's scheduled records, and an offset that is after all of them."""
    request = pb.ListScheduledRequest(topic=topic)
    found = await ask_scheduler(session, lambda to: to.share_groups.ListScheduled, request)
    return found.total, found.end_offset


async def purge_scheduled(session: AdminSession, topic: str, before_offset: int = 0) -> int:
    """Cancel a topic's scheduled records. If it has none, that needs no right to change them."""
    if not await count_scheduled(session, topic):
        return 0
    request = pb.ChangeScheduledRequest(
        topic=topic, action=pb.JOB_ACTION_PURGE, before_offset=before_offset
    )
    return await change_scheduled(session, request)


async def _call[Request, Response](
    session: AdminSession,
    leader: int,
    what: str,
    method: Method[Request, Response],
    request: Request,
) -> Response:
    address = session.metadata.snapshot.brokers.get(leader)
    if address is None:
        raise no_leader(what)
    return await session.call_at(address, method, request)


async def _with_retries[Response](
    session: AdminSession, attempt: Callable[[], Awaitable[Response]]
) -> Response:
    retries = Retries(session.connections, session.settings.request_timeout_ms)
    while True:
        try:
            return await attempt()
        except UnknownTopicOrPartitionError:
            raise
        except OttlaError as error:
            await retries.wait_or_raise(error)
        await session.metadata.renew()
