"""The methods of ``ShareGroups`` that list and change single jobs."""

import asyncio
from enum import IntEnum
from typing import TYPE_CHECKING

from msgspec.structs import asdict

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.log import GRPC_STRUCTURED_RESPONSE_COPIES
from ottla.broker.grpc.slow_readers import start_sending
from ottla.cluster.api.access import CALLER, CLIENT_ID
from ottla.cluster.api.jobs import JobsService
from ottla.cluster.api.services import Services
from ottla.model.errors import InvalidRequestError, NotLeaderOrFollowerError
from ottla.model.ids import TopicPartition
from ottla.model.jobs import SCHEDULED_PAGE_BYTES_MAX, DeliveryState, JobAction, ScheduledPage
from ottla.v1 import share_groups_pb2 as pb

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class ShareJobsMethods:
    """Translates; see ``proto/ottla/v1/share_groups.proto`` for what each method means."""

    _services: Services
    _calls: Calls

    @property
    def _jobs(self) -> JobsService:
        assert self._services.jobs is not None, "a broker has this service"
        return self._services.jobs

    async def ListJobs(self, request: pb.ListJobsRequest, context: Context) -> pb.ListJobsResponse:
        async with self._calls.call("ListJobs", context):
            ranges = await self._jobs.list_jobs(
                request.group_id,
                TopicPartition(request.topic, request.partition),
                _chosen(DeliveryState, "state", request.state),
                request.first_offset,
                request.limit,
            )
            return pb.ListJobsResponse(ranges=[asdict(each) for each in ranges])

    async def ChangeJobs(
        self, request: pb.ChangeJobsRequest, context: Context
    ) -> pb.ChangeJobsResponse:
        async with self._calls.call("ChangeJobs", context):
            count = await self._jobs.change_jobs(
                request.group_id,
                TopicPartition(request.topic, request.partition),
                _chosen(JobAction, "action", request.action),
                request.offsets,
                request.end_offset if request.HasField("end_offset") else None,
            )
            return pb.ChangeJobsResponse(count=count)

    async def DescribeJobHistory(
        self, request: pb.DescribeJobHistoryRequest, context: Context
    ) -> pb.DescribeJobHistoryResponse:
        async with self._calls.call("DescribeJobHistory", context):
            minutes = await self._jobs.history(request.group_id, request.topic)
            return pb.DescribeJobHistoryResponse(minutes=[asdict(each) for each in minutes])

    async def ListScheduled(
        self, request: pb.ListScheduledRequest, context: Context
    ) -> pb.ListScheduledResponse:
        async with self._calls.call("ListScheduled", context):
            try:
                page = await self._scheduled(request, context)
            except NotLeaderOrFollowerError:
                return pb.ListScheduledResponse(redirect_to=self._jobs.schedule_leader())
            response = pb.ListScheduledResponse(
                total=page.total, next_cursor=page.next_cursor, end_offset=page.end_offset
            )
            for each in page.records:
                headers = [{"key": key, "value": value} for key, value in each.headers]
                response.records.add(**asdict(each) | {"headers": headers})
            return response

    async def _scheduled(self, request: pb.ListScheduledRequest, context: Context) -> ScheduledPage:
        """Read within the caller's quota for the target, and within the memory for responses."""
        if not request.limit:
            return await self._jobs.list_scheduled(request.topic, b"", 0)
        names = CALLER.get().principal.removeprefix("User:"), CLIENT_ID.get()
        rate = self._services.quotas.consumer_rate(*names, [request.topic])
        if rate is not None:
            await asyncio.sleep(rate.wait_ms() / 1000)
        reservation = self._calls.memory.responses.reservation(
            copies=GRPC_STRUCTURED_RESPONSE_COPIES
        )
        context.add_done_callback(lambda _: reservation.release())  # type: ignore[arg-type]
        await reservation.wait(SCHEDULED_PAGE_BYTES_MAX)
        page = await self._jobs.list_scheduled(
            request.topic,
            request.cursor,
            request.limit,
            request.schedule_ids,
            request.before_offset,
        )
        size_bytes = sum(each.size_bytes for each in page.records)
        reservation.keep(size_bytes)
        if rate is not None:
            rate.spend([(request.topic, size_bytes)])
        start_sending(reservation, context)
        return page

    async def ChangeScheduled(
        self, request: pb.ChangeScheduledRequest, context: Context
    ) -> pb.ChangeScheduledResponse:
        async with self._calls.call("ChangeScheduled", context):
            action = _chosen(JobAction, "action", request.action)
            try:
                change = await self._jobs.change_scheduled(
                    request.topic, action, request.schedule_ids, request.before_offset
                )
            except NotLeaderOrFollowerError:
                return pb.ChangeScheduledResponse(redirect_to=self._jobs.schedule_leader())
            return pb.ChangeScheduledResponse(**asdict(change))


def _chosen[Choice: IntEnum](kind: type[Choice], field: str, number: int) -> Choice:
    try:
        return kind(number)
    except ValueError:
        names = ", ".join(kind.__members__)
        raise InvalidRequestError(f"{field} is {number}; specify one of {names}") from None
