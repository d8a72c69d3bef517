"""One share group of the fake cluster: locks, attempts and dead letters, without timers."""

# ruff: noqa: N802 -- gRPC gives these methods their names

import asyncio
from collections import Counter
from dataclasses import dataclass, field

import grpc

from ottla.model.errors import (
    InvalidRecordStateError,
    NotLeaderOrFollowerError,
    UnknownMemberIdError,
)
from ottla.v1 import groups_pb2, share_groups_pb2, share_groups_pb2_grpc
from ottla.v1.share_groups_pb2 import Acknowledgement
from tests.client.fake_admin import described


@dataclass(eq=False)
class Session:
    broker: int
    partitions: list = field(default_factory=list)
    held: set = field(default_factory=set)
    held_max: int = 0
    is_closed: bool = False
    response: share_groups_pb2.ShareConsumeResponse = field(
        default_factory=share_groups_pb2.ShareConsumeResponse
    )


class FakeShareGroup:
    """A record is identified by (topic, partition, offset)."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.lock_duration_ms = 30_000
        self.attempts_max = 3
        self.members = set()
        self.sessions = []
        self.attempts = Counter()
        self.accepted = set()
        self.dead = {}
        """The cause of each dead letter."""
        self.acknowledgements = []
        self.refusal = None
        """The error with which partitions are dropped."""
        self.withholds_join_responses = False

    @property
    def held(self):
        return {record for session in self.sessions for record in session.held}

    def of_type(self, kind):
        return [each for each in self.acknowledgements if each.type == kind]

    def expire_locks(self):
        for session in self.sessions:
            session.held.clear()
        self.cluster.tell_appended()

    def take(self, session, request):
        session.partitions += [(each.topic, each.partition) for each in request.add]
        for each in request.remove:
            if (each.topic, each.partition) in session.partitions:
                session.partitions.remove((each.topic, each.partition))
        if request.HasField("max_records_held"):
            session.held_max = request.max_records_held
        if request.acknowledgements:
            results = session.response.results.add(correlation_id=request.correlation_id)
            for acknowledged in request.acknowledgements:
                self._acknowledge(session, acknowledged, results)
        self.cluster.tell_appended()

    def _acknowledge(self, session, acknowledged, results):
        result = results.partitions.add(topic=acknowledged.topic, partition=acknowledged.partition)
        end_offset = 0
        for each in acknowledged.ranges:
            assert end_offset <= each.first_offset < each.end_offset
            end_offset = each.end_offset
            self.acknowledgements.append(each)
            for offset in range(each.first_offset, each.end_offset):
                record = (acknowledged.topic, acknowledged.partition, offset)
                if record not in session.held:
                    result.error.CopyFrom(described(InvalidRecordStateError("not held")))
                    result.rejected.add(first_offset=offset, end_offset=offset + 1)
                elif each.type != Acknowledgement.RENEW:
                    session.held.remove(record)
                    self._settle(record, each)

    def _settle(self, record, acknowledgement):
        if acknowledgement.type in {Acknowledgement.ACCEPT, Acknowledgement.GAP}:
            self.accepted.add(record)
        elif acknowledgement.type == Acknowledgement.RETURN:
            self.attempts[record] -= 1
        elif (
            acknowledgement.type == Acknowledgement.REJECT
            or self.attempts[record] >= self.attempts_max
        ):
            self.dead[record] = acknowledgement.reason

    def deliver(self, session):
        for topic, number in list(session.partitions):
            log = self.cluster.partition(topic, number)
            error = self.refusal
            if log.leader != session.broker:
                error = NotLeaderOrFollowerError("moved")
            if error is not None:
                session.partitions.remove((topic, number))
                session.held = {each for each in session.held if each[:2] != (topic, number)}
                session.response.partitions.add(
                    topic=topic, partition=number, error=described(error)
                )
            elif len(session.held) < session.held_max:
                self._acquire(session, topic, number, log)

    def _acquire(self, session, topic, number, log):
        taken = self.held | self.accepted | self.dead.keys()
        acquired = share_groups_pb2.PartitionAcquired(topic=topic, partition=number)
        for batch in log.batches:
            before = len(acquired.acquired)
            for offset in range(batch.header.base_offset, batch.header.next_offset):
                record = (topic, number, offset)
                if record not in taken and len(session.held) < session.held_max:
                    session.held.add(record)
                    self.attempts[record] += 1
                    acquired.acquired.add(
                        first_offset=offset,
                        end_offset=offset + 1,
                        delivery_count=self.attempts[record],
                    )
            if len(acquired.acquired) > before:
                acquired.batches += bytes(batch.view)
        if acquired.acquired:
            session.response.partitions.append(acquired)
            session.response.lock_duration_ms = self.lock_duration_ms
            session.response.delivery_count_limit = self.attempts_max


class FakeShareService(share_groups_pb2_grpc.ShareGroupsServicer):
    def __init__(self, broker):
        self._broker = broker
        self._group = broker.cluster.share_group

    async def Heartbeat(self, request, context):
        if request.member_epoch == 0:
            self._group.members.add(request.member_id)
            if self._group.withholds_join_responses:
                await asyncio.Event().wait()
        elif request.member_epoch < 0:
            self._group.members.discard(request.member_id)
        elif request.member_id not in self._group.members:
            await context.abort(grpc.StatusCode.INVALID_ARGUMENT, UnknownMemberIdError.name)
        return groups_pb2.GroupHeartbeatResponse(member_epoch=1, heartbeat_interval_ms=50)

    async def Consume(self, requests, context):
        cluster, session = self._broker.cluster, Session(self._broker.id)

        async def read():
            async for request in requests:
                self._group.take(session, request)
            session.is_closed = True
            cluster.tell_appended()

        self._group.sessions.append(session)
        reading = asyncio.create_task(read())
        try:
            while True:
                changed = cluster.appended
                self._group.deliver(session)
                response, session.response = session.response, type(session.response)()
                if response.ByteSize():
                    yield response
                elif session.is_closed:
                    return
                else:
                    await changed.wait()
        finally:
            reading.cancel()
            self._group.sessions.remove(session)
            cluster.tell_appended()
