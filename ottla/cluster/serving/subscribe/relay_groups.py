"""Translates a subscription's calls to requests for this broker's group coordinator.

Heartbeats that change nothing are sent from here, for as long as the subscription's call waits.
"""

import asyncio
from contextlib import suppress
from typing import Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import GroupsService
from ottla.cluster.serving.subscribe import calls, classic_assignment
from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.coordinator import requests
from ottla.coordinator.classic.subscription import CONSUMER_PROTOCOL_TYPE
from ottla.coordinator.share.requests import ShareHeartbeat
from ottla.coordinator.subscription_members import CLASSIC_PROTOCOLS
from ottla.model.errors import MemberIdRequiredError, RebalanceInProgressError
from ottla.model.ids import LeaderEpoch, Offset, TopicPartition
from ottla.model.replacing import replace

CLASSIC_SESSION_TIMEOUT_MS: Final = 6_000
"""How long a classic group waits for a subscription whose broker has died: Kafka's minimum."""

CLASSIC_HEARTBEAT_INTERVAL_MS: Final = 1_000
"""A classic member learns of a rebalance only from a heartbeat."""

_HEARTBEATS_PER_SESSION: Final = 3


class GroupRelay:
    """One for a broker."""

    def __init__(
        self, groups: GroupsService, metadata: MetadataCache, settings: GroupSettings
    ) -> None:
        self._groups = groups
        self._metadata = metadata
        self._settings = settings
        self._classic_session_ms = min(
            max(CLASSIC_SESSION_TIMEOUT_MS, settings.session_timeout_min_ms),
            settings.session_timeout_max_ms,
        )

    async def reconcile(self, call: calls.Reconcile) -> calls.Assigned:
        """Serve :class:`~ottla.cluster.serving.subscribe.calls.Reconcile`."""
        member = call.member
        request = replace(
            _heartbeat(member),
            rebalance_timeout_ms=member.rebalance_timeout_ms,
            subscribed_topic_names=[member.topic],
            owned={member.topic_id: call.owned} if call.owned else {},
        )
        result = await self._groups.submit(request)
        partitions = tuple((result.assignment or {}).get(member.topic_id, ()))
        return calls.Assigned(member.member_id, result.member_epoch, partitions)

    async def await_change(self, call: calls.AwaitChange) -> calls.Done:
        """Serve :class:`~ottla.cluster.serving.subscribe.calls.AwaitChange`."""
        member, deadline = call.member, Deadline(calls.CALL_WAIT_MAX_MS)
        while deadline.left_ms:
            own = self._metadata.image.group_configs.get(member.group_id, {})
            session_ms = self._settings.of_group(own).consumer_session_timeout_ms
            interval_ms = min(session_ms // _HEARTBEATS_PER_SESSION, calls.CALL_WAIT_MAX_MS)
            halfway = Deadline(interval_ms // 2)
            changed = await self._groups.wait_for_updates(
                member.group_id, member.member_id, timeout_ms=interval_ms
            )
            if changed or halfway.left_ms:  # A later call of the same member ends the wait early.
                break
            result = await self._groups.submit(_heartbeat(member))
            if result.member_epoch != member.epoch or result.assignment is not None:
                break
        return calls.Done()

    async def join_classic(self, call: calls.JoinClassic) -> calls.Assigned:
        """Serve :class:`~ottla.cluster.serving.subscribe.calls.JoinClassic`."""
        member = call.member
        metadata = classic_assignment.subscription_to(member.topic)
        join = requests.JoinGroup(
            group_id=member.group_id,
            member_id=member.member_id,
            client_id=member.client_id,
            client_host=member.client_host,
            protocol_type=CONSUMER_PROTOCOL_TYPE,
            protocols=[
                requests.MemberProtocol(name=name, metadata=metadata) for name in CLASSIC_PROTOCOLS
            ],
            session_timeout_ms=self._classic_session_ms,
            rebalance_timeout_ms=member.rebalance_timeout_ms,
            requires_known_member_id=True,
        )
        try:
            joined = await self._groups.submit(join)
        except MemberIdRequiredError as required:
            return calls.Assigned(required.member_id, 0)
        topics = self._metadata.image.topics
        assignments = classic_assignment.assign(joined.members, topics)
        synced = await self._groups.submit(
            requests.SyncGroup(
                group_id=member.group_id,
                generation_id=joined.generation_id,
                member_id=joined.member_id,
                assignments=assignments.by_member,
            )
        )
        return calls.Assigned(
            joined.member_id,
            joined.generation_id,
            classic_assignment.partitions_in(synced.assignment, member.topic),
            assignments.topics,
            classic_assignment.partition_count(assignments.topics, topics),
        )

    async def stay_classic(self, call: calls.StayClassic) -> calls.Done:
        """Serve :class:`~ottla.cluster.serving.subscribe.calls.StayClassic`."""
        member, deadline = call.member, Deadline(calls.CALL_WAIT_MAX_MS)
        heartbeat = requests.Heartbeat(
            group_id=member.group_id, generation_id=member.epoch, member_id=member.member_id
        )
        interval_ms = self._classic_session_ms // _HEARTBEATS_PER_SESSION
        while deadline.left_ms:
            with suppress(*([RebalanceInProgressError] if call.is_revoking else [])):
                await self._groups.submit(heartbeat)
                count = classic_assignment.partition_count(
                    call.led_topics, self._metadata.image.topics
                )
                if count != call.led_partition_count:
                    raise RebalanceInProgressError("the group's topics have changed; rejoin")
            await asyncio.sleep(min(interval_ms, CLASSIC_HEARTBEAT_INTERVAL_MS) / 1000)
        return calls.Done()

    async def stay_shared(self, call: calls.StayShared) -> calls.Assigned:
        """Serve :class:`~ottla.cluster.serving.subscribe.calls.StayShared`."""
        member = call.member
        epoch, deadline = member.epoch, Deadline(calls.CALL_WAIT_MAX_MS if member.epoch else 0)
        while True:
            names = None if epoch else [member.topic]
            request = replace(_share_heartbeat(member, epoch), subscribed_topic_names=names)
            result = await self._groups.submit(request)
            if result.member_epoch != epoch or deadline.left_ms <= result.heartbeat_interval_ms:
                return calls.Assigned(member.member_id, result.member_epoch)
            await asyncio.sleep(result.heartbeat_interval_ms / 1000)

    async def leave(self, call: calls.Leave) -> calls.Done:
        """Serve :class:`~ottla.cluster.serving.subscribe.calls.Leave`."""
        member = call.member
        if call.is_shared:
            await self._groups.submit(_share_heartbeat(member, requests.ConsumerJoin.LEAVE))
        else:
            leaving = [requests.LeavingMember(member_id=member.member_id)]
            await self._groups.submit(
                requests.LeaveGroup(group_id=member.group_id, members=leaving)
            )
        return calls.Done()

    async def fetch_committed(self, call: calls.FetchCommitted) -> calls.Offsets:
        """Serve :class:`~ottla.cluster.serving.subscribe.calls.FetchCommitted`."""
        request = requests.FetchOffsets(
            group_id=call.member.group_id,
            partitions=[TopicPartition(call.member.topic, number) for number in call.partitions],
            require_stable=True,
            resumes=True,
        )
        found = await self._groups.submit(request)
        for each in found:
            if each.error is not None:
                raise each.error
        # Without an offset, the subscription's start decides.
        offsets = (-1 if each.is_out_of_range else max(each.offset, -1) for each in found)
        return calls.Offsets(tuple(offsets))

    async def commit(self, call: calls.Commit) -> calls.Done:
        """Serve :class:`~ottla.cluster.serving.subscribe.calls.Commit`."""
        member = call.member
        epochs = call.log_epochs or (-1,) * len(call.partitions)
        request = requests.CommitOffsets(
            group_id=member.group_id,
            member_id=member.member_id,
            generation_or_member_epoch=member.epoch,
            offsets=[
                requests.OffsetToCommit(
                    topic_partition=TopicPartition(member.topic, number),
                    topic_id=member.topic_id,
                    offset=Offset(offset),
                    log_epoch=LeaderEpoch(epoch),
                )
                for number, offset, epoch in zip(call.partitions, call.offsets, epochs, strict=True)
            ],
        )
        for error in await self._groups.submit(request):
            if error is not None:
                raise error
        return calls.Done()


def _heartbeat(member: calls.Member) -> requests.ConsumerHeartbeat:
    return requests.ConsumerHeartbeat(
        group_id=member.group_id,
        member_id=member.member_id,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
    )


def _share_heartbeat(member: calls.Member, epoch: int) -> ShareHeartbeat:
    return ShareHeartbeat(
        group_id=member.group_id,
        member_id=member.member_id,
        member_epoch=epoch,
        client_id=member.client_id,
        client_host=member.client_host,
    )
