"""A consumer's membership in its group: heartbeats, and assigning and revoking partitions.

Two activities run concurrently. *Heartbeats* keep the member alive and return its target
assignment; the coordinator holds each one until something changes, so a rebalance does not wait for
the next interval. *Reconciling* gives up partitions that have left the target and takes new ones:

    give up:  hand out nothing more  ->  wait until the application is done with what it has
              ->  commit  ->  ``on_partitions_revoked``  ->  report
    take:     ask what was committed  ->  report  ->  ``on_partitions_assigned``
              ->  hand out records

If the coordinator has removed the member, because it missed heartbeats or did not give up
partitions in time, all partitions are lost at once (``on_partitions_lost``; a commit would be
rejected), and the member rejoins.

If the application has records and does not ask for more within ``max_poll_interval_ms``, it is
considered dead: the member leaves so that others can continue, and rejoins when the application
asks again.

A failure to join is raised only while the consumer starts. A member that has joined before, or that
subscribes later, retries indefinitely, even after authentication and authorization errors. After
``request_timeout_ms`` without an accepted heartbeat, a rejected member gives up its partitions,
because the group will reassign them.
"""

import asyncio
import logging
import time
from collections.abc import Mapping, Sequence
from typing import Any, Final
from uuid import uuid4

from ottla.client.backoff import Backoff
from ottla.client.consumer.delivered import DeliveredRecords
from ottla.client.consumer.fetcher import Fetcher
from ottla.client.consumer.group_commits import GroupCommits
from ottla.client.consumer.group_member import GroupMember, Subscription
from ottla.client.consumer.rebalance_listener import ListenerCalls, RebalanceListener
from ottla.client.consumer.tracked_connection import HEARTBEAT_WAIT_MAX_MS, TrackedConnection
from ottla.client.coordinators import GroupCoordinator
from ottla.client.errors import ACCESS_REFUSALS
from ottla.client.group_offsets import MetadataWithEpochs, OffsetAndMetadata, stable_offsets
from ottla.client.metadata import MetadataCache
from ottla.client.settings import ConsumerSettings
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.errors import (
    FencedMemberEpochError,
    GroupIdNotFoundError,
    OttlaError,
    UnknownMemberIdError,
    UnreleasedInstanceIdError,
)
from ottla.model.ids import TopicPartition
from ottla.v1 import groups_pb2

_log = logging.getLogger(__name__)

LEAVE_TIMEOUT_MS: Final = 3_000
"""The time for the coordinator to note that a member leaves, unless the request timeout is shorter.
If the coordinator does not note it, the group waits for the session to end."""

HEARTBEAT_TIMEOUT_MS: Final = 10_000
"""The timeout of a heartbeat, beyond the time that a coordinator may hold it. A third of
``request_timeout_ms`` applies if that is less, so that one lost answer keeps no member from
joining. Twice this and the look-up of another coordinator fit into the shortest session that
brokers grant by default (45 s)."""

INSTANCE_RELEASE_MAX_MS: Final = 120_000
"""How long to wait for a static member of the same name to go: one that died does when its session
has ended, after 60 s at most by default. One that runs does not leave."""

MEMBERSHIP_LOST: Final = "group_membership_lost"
"""Log event, with group and reason: the coordinator took the member for dead."""

HEARTBEAT_FAILED: Final = "group_heartbeat_failed"
"""Log event, with group and reason, at the first of several: a heartbeat failed."""

POLL_OVERDUE: Final = "group_poll_overdue"
"""Log event, with group and interval: the application did not come back for records."""

LISTENER_LATE: Final = "group_listener_late"
"""Log event, with group: a rebalance listener did not come back, and the consumer stops."""

_JOINS_ANEW: Final = (UnknownMemberIdError, FencedMemberEpochError, GroupIdNotFoundError)
"""Where the member was one. A group without members and offsets is soon forgotten altogether."""

_HEARTBEATS: Final = "heartbeats"
_OFFSETS: Final = "committed offsets"
"""Sources of refusals."""


class GroupSession:
    """One consumer's part in its group, between start and stop.

    Args:
        coordinator: of the group.
        metadata: gets the topics to know about.
        settings: of the consumer.
        fetcher: what is owned is read by it.
        handed: what the application has.
        subscription: what to read.
        listener: called at changes.
    """

    def __init__(
        self,
        coordinator: GroupCoordinator,
        *,
        metadata: MetadataCache,
        settings: ConsumerSettings,
        fetcher: Fetcher,
        handed: DeliveredRecords,
        subscription: Subscription,
        listener: RebalanceListener | None,
    ) -> None:
        self._coordinator = coordinator
        self._metadata = metadata
        self._settings = settings
        self._fetcher = fetcher
        self._handed = handed
        self._subscription = subscription
        self._listening = ListenerCalls(listener)
        self._member = GroupMember(
            coordinator.group_id,
            str(uuid4()),
            client_id=settings.client_id,
            instance_id=settings.group_instance_id,
            rack=settings.client_rack,
            assignor=settings.group_assignor,
            rebalance_timeout_ms=settings.max_poll_interval_ms,
            subscription=subscription,
        )
        self._speak = asyncio.Event()
        self._commits = GroupCommits(
            coordinator,
            member=self._member,
            fetcher=fetcher,
            handed=handed,
            settings=settings,
            speak=self._speak.set,
        )
        self._tracked = TrackedConnection(coordinator, fetcher.tasks)
        self._joined = asyncio.Event()
        self._is_started = asyncio.Event()
        self._target_changed = asyncio.Event()
        self._revoked: set[TopicPartition] = set()
        """Partitions whose revocation the listener has handled, and which are still owned."""
        self._tasks: list[asyncio.Task[object]] = []

    # --- What the consumer calls ----------------------------------------------------------------

    async def start(self) -> None:
        """Join.

        Raises the :exc:`OttlaError` that keeps the member out of the group, after
        ``request_timeout_ms`` if it might still pass.
        """
        self._spawn_tasks()
        joined = asyncio.ensure_future(self._joined.wait())
        try:
            while not joined.done():
                changed = asyncio.ensure_future(self._fetcher.wait_for_updates())
                await asyncio.wait((joined, changed), return_when=asyncio.FIRST_COMPLETED)
                changed.cancel()
                if self._fetcher.failure is not None:
                    raise self._fetcher.failure.with_traceback(None)
        finally:
            joined.cancel()
        # Not before: a listener may use the consumer, which has to be running then.
        self._is_started.set()

    def start_in_background(self) -> None:
        """Join when that is possible; the consumer is running already."""
        self._is_started.set()
        self._spawn_tasks()

    def _spawn_tasks(self) -> None:
        self._tasks.append(self._fetcher.tasks.spawn(self._run(), name="ottla-consumer-group"))
        if self._settings.enable_auto_commit:
            self._tasks.append(
                self._fetcher.tasks.spawn(self._commit_regularly(), name="ottla-consumer-commits")
            )

    async def stop(self) -> None:
        """Commit if that was asked for, call the listener, and leave.

        Takes ``request_timeout_ms`` for each of the first two at most. Raises what the listener
        raises, after everything else.
        """
        owned = list(self._member.owned)
        for partition in owned:
            self._fetcher.withhold(self._fetcher.readers[partition])
        self._commits.stopping()
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)
        try:
            if self._member.is_joined:
                await self._end(owned)
        finally:
            await self._listening.stop()
            await self._commits.settled()
            await self._leave()
            await self._tracked.stop()
            self._fetcher.refusals.clear(_HEARTBEATS)
            self._fetcher.refusals.clear(_OFFSETS)

    async def _end(self, owned: Sequence[TopicPartition]) -> None:
        """Give everything up."""
        await self._commits.automatically(owned)
        remaining = [partition for partition in owned if partition not in self._revoked]
        try:
            async with asyncio.timeout(self._settings.request_timeout_ms / 1000):
                if remaining:
                    await self._listening.revoked(remaining)
        except TimeoutError:
            _log.warning(LISTENER_LATE, extra={"group": self._coordinator.group_id})
        except OttlaError:
            if self._fetcher.failure is None:
                raise

    async def _leave(self) -> None:
        if not self._member.may_be_known:
            return
        timeout_ms = min(LEAVE_TIMEOUT_MS, self._settings.request_timeout_ms)
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                await self._coordinator.call(
                    lambda connection: connection.groups.Heartbeat, self._member.leaving()
                )
        except (OttlaError, TimeoutError) as error:
            _log.debug("group_leave_failed", extra={"reason": str(error)})

    def subscribe(self, subscription: Subscription, listener: RebalanceListener | None) -> None:
        """Read something else from now on."""
        self._listening.listener = listener
        self._subscription = subscription
        self._member.subscribe(subscription)
        self._speak.set()

    async def commit(self, offsets: Mapping[TopicPartition, OffsetAndMetadata] | None) -> None:
        """Commit the given offsets, or the application's position in every partition (``None``)."""
        await self._commits.by_hand(offsets)

    def metadata(self) -> MetadataWithEpochs:
        """Return the metadata of the member that has processed the records in hand.

        See :meth:`GroupCommits.metadata`.
        """
        return self._commits.metadata()

    def uncommitted(self) -> dict[TopicPartition, range]:
        """Return the offsets that the application has received, and that are not committed."""
        return self._commits.uncommitted()

    async def _commit_regularly(self) -> None:
        while True:
            await asyncio.sleep(self._settings.auto_commit_interval_ms / 1000)
            if self._member.is_joined:
                await self._commits.automatically(self._member.owned)

    # --- Heartbeats -----------------------------------------------------------------------------

    async def _run(self) -> None:
        """Be a member, and again whenever the coordinator has removed it."""
        backoff = Backoff(self._settings.retry_backoff_ms, self._settings.retry_backoff_max_ms)
        while True:
            joined_at_ms = self._coordinator.now_ms()
            try:
                await self._be_member()
            except _JOINS_ANEW as error:
                if isinstance(error, GroupIdNotFoundError) and not self._member.is_joined:
                    # It could not join: the group has members of the other kind.
                    self._fetcher.fail(error)
                    return
                _log.warning(
                    MEMBERSHIP_LOST,
                    extra={"group": self._coordinator.group_id, "reason": str(error)},
                )
                await self._lose()
                if not isinstance(error, FencedMemberEpochError):
                    self._member.rename(str(uuid4()))
                if self._coordinator.now_ms() - joined_at_ms > self._settings.retry_backoff_max_ms:
                    backoff.succeeded()
                await asyncio.sleep(backoff.next_delay_ms() / 1000)
            except OttlaError as error:
                self._fetcher.fail(error)
                return
            else:
                await self._leave_for_a_while()

    async def _be_member(self) -> None:
        """Stay in the group until the coordinator or the application ends that."""
        reconciling = may_go_unretrieved(asyncio.ensure_future(self._reconcile()))
        backoff = Backoff(self._settings.retry_backoff_ms, self._settings.retry_backoff_max_ms)
        began_ms = accepted_ms = self._coordinator.now_ms()
        is_new = True
        try:
            while not self._is_overdue():
                if reconciling.done():
                    reconciling.result()
                try:
                    response = await self._beat(reconciling)
                except OttlaError as error:
                    self._member.report()
                    if isinstance(error, ACCESS_REFUSALS) and self._is_started.is_set():
                        self._heartbeat_refused(error, accepted_ms)
                    else:
                        self._check_patience(error, began_ms)
                    if not backoff.failures:
                        _log.info(
                            HEARTBEAT_FAILED,
                            extra={"group": self._coordinator.group_id, "reason": str(error)},
                        )
                    await asyncio.sleep(backoff.next_delay_ms() / 1000)
                    continue
                if response is None:
                    continue
                if self._settings.group_instance_id is None:
                    self._tracked.heartbeat_accepted(
                        self._member.member_id, after_interruption=is_new or backoff.failures > 0
                    )
                is_new = False
                backoff.succeeded()
                accepted_ms = self._coordinator.now_ms()
                self._fetcher.refusals.clear(_HEARTBEATS)
                if self._member.answered(response):
                    self._target_changed.set()
                if self._member.is_joined:
                    self._joined.set()
        finally:
            reconciling.cancel()
            await asyncio.wait((reconciling,))

    def _heartbeat_refused(self, error: OttlaError, accepted_ms: float) -> None:
        """Report a refusal; raise if the member must give up its partitions."""
        self._fetcher.note_refusal(_HEARTBEATS, error)
        waited_ms = self._coordinator.now_ms() - accepted_ms
        if self._member.is_joined and waited_ms > self._settings.request_timeout_ms:
            raise FencedMemberEpochError(
                f"no heartbeat was accepted for {waited_ms:.0f} ms: {error}"
            )

    def _check_patience(self, error: OttlaError, began_ms: float) -> None:
        """Raise ``error`` if there is no use, or no time, in waiting for it to pass."""
        waited_ms = self._coordinator.now_ms() - began_ms
        if isinstance(error, UnreleasedInstanceIdError):
            is_late = waited_ms > INSTANCE_RELEASE_MAX_MS
        else:
            is_starting = not self._is_started.is_set()
            is_late = is_starting and waited_ms > self._settings.request_timeout_ms
        if is_late or not (error.retriable or isinstance(error, UnreleasedInstanceIdError)):
            raise error

    async def _beat(
        self, reconciling: asyncio.Task[None]
    ) -> groups_pb2.GroupHeartbeatResponse | None:
        """Send a heartbeat; give up waiting for changes when there is something to report."""
        self._speak.clear()
        request = self._member.heartbeat()
        request.max_wait_ms = min(request.max_wait_ms, self._patience_ms())
        if self._settings.group_instance_id is None:
            request.max_wait_ms = min(request.max_wait_ms, HEARTBEAT_WAIT_MAX_MS)
        timeout_ms = min(self._settings.request_timeout_ms / 3, HEARTBEAT_TIMEOUT_MS)
        committing = may_go_unretrieved(
            asyncio.ensure_future(
                self._coordinator.call_once(
                    lambda connection: connection.groups.Heartbeat,
                    request,
                    timeout_ms=request.max_wait_ms + timeout_ms,
                )
            )
        )
        speaking = asyncio.ensure_future(self._speak.wait())
        try:
            waits: set[asyncio.Task[Any]] = {committing, reconciling}
            if request.max_wait_ms:
                waits.add(speaking)
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            if not committing.done():
                self._member.report()  # its answer is lost
                return None
            return committing.result()
        finally:
            speaking.cancel()
            if not committing.done():
                committing.cancel()
                await asyncio.wait((committing,))

    def _is_overdue(self) -> bool:
        return self._patience_ms() <= 0

    def _patience_ms(self) -> int:
        """Return for how much longer the application may keep what it has; never below 0."""
        busy_since_s = self._handed.busy_since_s
        if busy_since_s is None:
            return self._settings.max_poll_interval_ms
        busy_ms = int((time.monotonic() - busy_since_s) * 1000)
        return max(0, self._settings.max_poll_interval_ms - busy_ms)

    async def _leave_for_a_while(self) -> None:
        """Be no member until the application comes back."""
        _log.warning(
            POLL_OVERDUE,
            extra={
                "group": self._coordinator.group_id,
                "max_poll_interval_ms": self._settings.max_poll_interval_ms,
            },
        )
        owned = list(self._member.owned)
        for partition in owned:
            self._fetcher.withhold(self._fetcher.readers[partition])
        await self._commits.automatically(owned)
        await self._leave()
        await self._lose()
        await self._handed.settle_all()

    # --- Reconciling ----------------------------------------------------------------------------

    async def _reconcile(self) -> None:
        await self._is_started.wait()
        while True:
            await self._target_changed.wait()
            self._target_changed.clear()
            if revoked := self._member.to_revoke():
                await self._revoke(revoked)
                self._speak.set()
            if taken := self._member.to_take():
                await self._take(taken)
            else:
                self._fetcher.refusals.clear(_OFFSETS)

    async def _revoke(self, partitions: Sequence[TopicPartition]) -> None:
        for partition in partitions:
            self._fetcher.withhold(self._fetcher.readers[partition])
        for partition, offset in self._handed.drop(partitions).items():
            # The application has not seen these, and others have to begin with them.
            reader = self._fetcher.readers[partition]
            self._fetcher.seek(reader, offset, reader.epochs.before(offset))
        await self._handed.settle(partitions)
        # A topic that was created again under the same name has nothing to do with what we read.
        target = self._member.target
        await self._commits.automatically([each for each in partitions if each not in target])
        await self._commits.settled()
        self._revoked.update(partitions)
        await self._listening.revoked(partitions)
        await self._commits.settled()
        for partition in partitions:
            self._fetcher.remove(partition)
            self._commits.end(partition)
            self._member.revoked(partition)
        self._revoked.clear()
        self._handed.gone(partitions)
        left = {partition.topic for partition in self._member.owned}
        self._metadata.forget(
            {each.topic for each in partitions} - left - set(self._subscription.topics)
        )

    async def _take(self, partitions: Sequence[TopicPartition]) -> None:
        wanted = {partition: self._member.target[partition] for partition in partitions}
        self._metadata.want({partition.topic for partition in partitions})
        await self._tracked.wait_connected()
        try:
            committed = await self._committed_offsets(partitions)
        except ACCESS_REFUSALS as error:
            # Retried with the target of that time, which may no longer have the refused topic.
            self._fetcher.note_refusal(_OFFSETS, error)
            await asyncio.sleep(self._settings.retry_backoff_max_ms / 1000)
            self._target_changed.set()
            return
        self._fetcher.refusals.clear(_OFFSETS)
        target = self._member.target
        taken = [each for each, topic_id in wanted.items() if target.get(each) == topic_id]
        if not taken:
            return
        readers = []
        for partition in taken:
            self._member.took(partition)
            reader = self._fetcher.add(partition)
            self._fetcher.withhold(reader)
            readers.append(reader)
            begin = committed.get(partition)
            if begin is not None:
                self._fetcher.seek_to_commit(reader, begin)
                self._commits.begin(partition, begin.offset)
        self._speak.set()
        await self._listening.assigned(taken)
        for reader in readers:
            self._fetcher.release(reader)

    async def _committed_offsets(
        self, partitions: Sequence[TopicPartition]
    ) -> dict[TopicPartition, OffsetAndMetadata | None]:
        while True:
            try:
                return await stable_offsets(
                    self._coordinator, partitions, reset_policy=self._settings.reset_policy
                )
            except OttlaError as error:
                if not error.retriable:
                    raise
            # It was tried for ``request_timeout_ms``. Heartbeats show whether that is too long.

    async def _lose(self) -> None:
        """Be no member any more."""
        lost = self._member.lost_membership()
        self._commits.lost()
        self._target_changed.clear()
        for partition in lost:
            self._fetcher.remove(partition)
        self._handed.gone(lost)
        self._handed.lost()
        remaining = [partition for partition in lost if partition not in self._revoked]
        self._revoked.clear()
        if remaining:
            await self._listening.lost(remaining)
