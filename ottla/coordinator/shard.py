"""The state machine for one partition of ``__consumer_offsets``: its groups and their offsets.

The broker that leads the partition coordinates its groups. It replays the log into a shard, and
then passes requests to the shard, which does no I/O (see :mod:`~ottla.coordinator.effects`)::

    shard = GroupShard(settings, new_member_id=...)
    shard.image_changed(image, now_ms)                 # and whenever the image changes
    for record in log: shard.replay(key, value)
    perform(shard.loaded(now_ms))
    perform(shard.request(token, request, now_ms))     # for each request
    perform(shard.tick(now_ms))                        # when deadline_ms() has come; look again
                                                       # at it after every call
    shard.clock_read(reading, now_ms)                  # before each request and tick, and
                                                       # every second
    perform(shard.resign(error))                       # at the end

``now_ms`` never jumps, but the timestamps in records follow the wall clock; see
:mod:`~ottla.coordinator.stored_time`.

If a request raises an :exc:`~ottla.model.errors.OttlaError`, that is its response. A group is
created when a client joins it or commits an offset for it. A stored group is removed when it is
empty and has no offsets, which is checked every ``offsets.retention.check.interval.ms``, a few
thousand offsets at a time. A share group with progress or settings is never removed.

The log is kept short by rewriting :meth:`GroupShard.live_records`, the complete state by key. So
nothing here may depend on the order of records with different keys.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final

from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.erasing.job_errors import value_without_errors
from ottla.common.wire.last_topics import LAST_TOPICS_KEY_PREFIX
from ottla.common.wire.missed_records import MISSED_KEY_PREFIX
from ottla.coordinator.classic.group import ClassicGroup
from ottla.coordinator.consumer.group import ConsumerGroup
from ottla.coordinator.effects import Effects, GroupRecord, Token
from ottla.coordinator.expiry import (
    EXPIRED_OFFSETS_PER_TICK_MAX,
    ExpirySweep,
    OffsetExpiry,
    expiry_of,
)
from ottla.coordinator.group_table import GroupTable
from ottla.coordinator.group_topics import GroupTopics
from ottla.coordinator.loading import ShardLoading
from ottla.coordinator.losses import Losses, UpdateLosses
from ottla.coordinator.memory import CoordinatorMemory
from ottla.coordinator.new_partitions import SEEN_KEY, NewPartitions
from ottla.coordinator.offsets import CommittedOffsets
from ottla.coordinator.request_rules import check_group_id
from ottla.coordinator.requests import (
    DeleteGroup,
    DeleteOffsets,
    GroupListing,
    GroupRequest,
    GroupSummary,
    ListGroups,
)
from ottla.coordinator.serving import GroupServing, listing, summary
from ottla.coordinator.share.group import ShareGroup
from ottla.coordinator.share.requests import ShareRequest
from ottla.coordinator.share.serving import ShareServing
from ottla.coordinator.stored_time import ClockReading
from ottla.coordinator.topic_history import TopicHistory
from ottla.model.errors import OttlaError
from ottla.model.ids import ProducerId, TopicId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.missed_records import Loss
from ottla.model.replacing import replace
from ottla.model.shared_map import changed_keys, removed_keys
from ottla.model.transactions import ProducerIdentity

_NO_IMAGE: Final = ClusterImage(cluster_id="")


class GroupShard:
    """The groups of one partition of ``__consumer_offsets``."""

    def __init__(
        self,
        settings: GroupSettings,
        *,
        new_member_id: Callable[[str], str],
        history: TopicHistory | None = None,
        confirmed_retention_ms: Callable[[], int] = int,
        memory: CoordinatorMemory | None = None,
        may_copy: Callable[[int], bool] = lambda _erasures_applied: True,
    ) -> None:
        """Make a shard that is to be loaded.

        ``new_member_id`` makes a unique id, out of a readable prefix. ``history`` is shared with
        other shards that see the same images. Offsets are kept for ``confirmed_retention_ms``, if
        that is longer than the setting. Unless ``may_copy`` accepts the number of erasures that the
        shard knows, its records lack the errors of jobs.
        """
        self._settings = settings
        self._confirmed_retention_ms = confirmed_retention_ms
        self._may_copy = may_copy
        self._image = _NO_IMAGE
        self._memory = memory or CoordinatorMemory()
        self._history = history or TopicHistory()
        self._offsets = CommittedOffsets(
            settings.offset_metadata_characters_max, self._memory, self._history
        )
        self._groups = GroupTable(settings, self._offsets, new_member_id, self._memory)
        self._losses = Losses(self._offsets)
        self._new_partitions = NewPartitions(self._groups, self._offsets, self._history)
        self._shares = ShareServing(self._groups)
        self._topics = GroupTopics(self._groups, self._offsets)
        self._serving = GroupServing(
            settings, self._groups, self._offsets, self._new_partitions, self._topics
        )
        self._sweep = ExpirySweep(settings)
        self._expiry = OffsetExpiry(self._groups, self._offsets, self._memory)
        self._waiting: dict[Token, str] = {}
        self._loading: ShardLoading | None = ShardLoading(self._groups, self._offsets)
        self._deleted_topics: dict[str, set[TopicId]] = {}
        """Whose offsets have not been forgotten yet."""

    def __repr__(self) -> str:
        return f"<GroupShard {len(self._groups)} groups, {len(self._offsets)} offsets>"

    @property
    def memory_bytes(self) -> int:
        """The approximate memory of the groups and their offsets."""
        return self._groups.memory_bytes + self._offsets.memory_bytes + self._topics.memory_bytes

    # --- The log ---

    def replay(self, key: bytes, value: bytes | None) -> None:
        """Take note of a record; of one that is about something unknown, nothing.

        Raises:
            MalformedError: It is no such record (:mod:`ottla.common.wire.malformed`).

        """
        assert self._loading is not None, self
        if key == SEEN_KEY and value is not None:
            self._new_partitions.replay(value)
        elif key[:2] == MISSED_KEY_PREFIX:
            self._losses.replay(key, value)
        elif key[:2] == LAST_TOPICS_KEY_PREFIX:
            self._topics.replay(key, value)
        else:
            self._loading.replay(key, value, self._image)

    def replay_pending(self, producer: ProducerIdentity, key: bytes, value: bytes | None) -> None:
        """Take note of a record of a transaction that is open at the end of the log.

        Raises as :meth:`replay`.
        """
        assert self._loading is not None, self
        self._loading.replay_pending(producer, key, value)

    def loaded(self, now_ms: int) -> Effects:
        """Begin to coordinate, now that the log has been read to its end."""
        assert self._loading is not None, self
        effects = Effects()
        self._groups.time.loaded(now_ms)
        self._loading.finish(now_ms, effects)
        self._shares.loaded(self._loading.shares, now_ms, effects)
        self._loading = None
        self._forget_deleted_topics(effects)
        if missed := self._new_partitions.loaded(self._image, now_ms):
            self._new_partitions.start(missed, self._image, now_ms, effects)
            self._shares.image_changed(
                self._image, self._groups.group_ids(), missed, now_ms, effects
            )
        self._topics.loaded(effects)
        self._release_images(self._groups.group_ids())
        self._sweep.begin(now_ms)
        self._memory.shards.add(self)
        return self._settled(effects)

    def live_records(self) -> Iterator[GroupRecord]:
        """Yield all records that the log must have.

        Requests may come in between: what is yielded is what holds at that moment, and what has
        come to be since the first was yielded is in the records that came with it.
        """
        yield from map(self._storable, self._groups.records())
        yield from self._offsets.records()
        yield from self._losses.records()
        yield from self._topics.records()
        yield from self._shares.records()
        yield from self._new_partitions.records()

    # --- What happens ---

    def image_changed(self, image: ClusterImage, now_ms: int) -> Effects:
        """Take note of topics that came, grew or went, and of other settings of groups."""
        effects = Effects()
        before, self._image = self._image, image
        self._serving.image = self._losses.image = self._topics.image = image
        for topic_id in removed_keys(before.topic_names, image.topic_names):
            name = before.topic_names[topic_id]
            self._history.note_deletion(name, before.topics[name])
            self._deleted_topics.setdefault(name, set()).add(topic_id)
        if self._loading is None:
            self._forget_deleted_topics(effects)
        new = self._history.note_growth(before, image, now_ms) if self._loading is None else {}
        self._new_partitions.start(new, image, now_ms, effects)
        concerned = self._concerned_groups(before, image)
        self._shares.image_changed(image, concerned, new, now_ms, effects)
        for group in map(self._groups.consumer, concerned):
            if group is not None:
                group.image_changed(image, now_ms)
                self._groups.check_timeouts(group.group_id, now_ms)
        if self._loading is None:
            self._release_images(concerned)
        return self._settled(effects)

    def request(self, token: Token, request: GroupRequest[Any], now_ms: int) -> Effects:
        """Serve a request; it is answered in these effects or in later ones."""
        assert self._loading is None, self
        assert token not in self._waiting, token
        effects = Effects()
        self._catch_up(request.group_id)
        try:
            check_group_id(request)
            if isinstance(request, ShareRequest):
                effects.answer(token, self._shares.serve(request, now_ms, effects))
            elif isinstance(request, UpdateLosses):
                self._losses.update(request, self._groups.time.timestamp_ms(now_ms), effects)
                effects.answer(token, None)
            else:
                self._serving.serve(token, request, now_ms, effects)
                if isinstance(request, DeleteGroup | DeleteOffsets):
                    self._expire_losses(request.group_id, now_ms, effects)
        except OttlaError as error:
            effects.answer(token, error, after_commit=False)
        self._waiting[token] = request.group_id
        self._groups.check_timeouts(request.group_id, now_ms)
        self._topics.note(request.group_id, effects)
        self._release_images([request.group_id])
        return self._settled(effects)

    def end_transaction(self, producer_id: ProducerId, *, commit: bool, now_ms: int) -> Effects:
        """Let the offsets of a producer's transaction count, or forget them, by its marker."""
        assert self._loading is None, self
        effects = Effects()
        groups = self._offsets.end_transaction(producer_id, commit=commit, effects=effects)
        for group_id in groups:
            self._groups.check_timeouts(group_id, now_ms)
        return self._settled(effects)

    def cancel(self, token: Token) -> None:
        """End the wait for an answer. What follows comes with the next tick."""
        group_id = self._waiting.pop(token, None)
        if group_id is None:
            return
        group = self._groups.classic(group_id)
        assert group is not None, group_id
        group.cancel(token)
        # It is looked at at once; what time it is the tick will know.
        self._groups.timers.set(group_id, 0)

    def clock_read(self, reading: ClockReading, now_ms: int) -> None:
        """Take note of the wall clock. What follows comes with the next tick."""
        self._groups.time.follow(reading, now_ms, self._groups.group_ids)

    def deadline_ms(self) -> int | None:
        """Return when :meth:`tick` has something to do; ``None``: not before something happens."""
        if self._groups.time.is_correcting:
            return 0
        deadlines = (self._groups.timers.deadline_ms(), self._sweep.deadline_ms)
        return min((one for one in deadlines if one is not None), default=None)

    def tick(self, now_ms: int) -> Effects:
        """Do what the time has come for."""
        effects = Effects()
        due = []
        while (group_id := self._groups.timers.pop_due(now_ms)) is not None:
            due.append(group_id)
        for group_id in due:
            group = self._groups.get(group_id)
            assert group is not None, group_id
            group.tick(now_ms, effects)
            self._groups.check_timeouts(group_id, now_ms)
            self._topics.note(group_id, effects)
        self._release_images(due)
        if self._groups.time.is_correcting:
            self._correct_timestamps(effects)
            return self._settled(effects)
        self._expiry.forget_crowding()
        for group_id in self._sweep.groups_due(now_ms, self._groups.group_ids, self._offsets.count):
            self._expire(group_id, now_ms, effects)
            self._topics.note(group_id, effects)
        return self._settled(effects)

    def resign(self, error: OttlaError) -> Effects:
        """Coordinate no more: waiting requests fail."""
        self._memory.shards.discard(self)
        effects = Effects()
        for group_id in set(self._waiting.values()):
            group = self._groups.classic(group_id)
            assert group is not None, group_id
            group.resign(error, effects)
        return self._settled(effects)

    # --- What is asked without waiting ---

    def list_groups(self, which: ListGroups) -> list[GroupListing]:
        """Return the groups in some states, of some types."""
        states = {state.lower() for state in which.states}
        types = {one.lower() for one in which.types}
        return [
            one
            for one in map(listing, self._groups)
            if (not states or one.state.lower() in states)
            and (not types or one.group_type.value in types)
        ]

    def has_updates(self, group_id: str, member_id: str) -> bool:
        """Return whether the answer to a consumer or share group's member has changed."""
        group = self._groups.consumer(group_id) or self._groups.share(group_id)
        return group is None or group.has_updates(member_id)

    def revision(self, group_id: str) -> int:
        """Return a number that changes whenever :meth:`has_updates` may have; -1: no such group."""
        group = self._groups.consumer(group_id)
        return -1 if group is None else group.revision

    @property
    def committed_count(self) -> int:
        """How many offsets are committed."""
        return len(self._offsets)

    @property
    def has_had_share_state(self) -> bool:
        """Whether the log may have errors of jobs."""
        return self._shares.has_had_state

    def summaries(self) -> list[GroupSummary]:
        """Return what metrics show of each group."""
        return [summary(group, self._topics) for group in self._groups]

    def committed_offsets(self, group_id: str) -> Iterator[tuple[TopicPartition, int]]:
        """Yield all that a group has committed; ask nothing in between."""
        return self._offsets.offsets(group_id)

    def committed_offset(self, group_id: str, topic_partition: TopicPartition) -> int | None:
        """Return what a group has committed for the present topic of that name."""
        stored = self._offsets.current(group_id, topic_partition, self._image)
        return None if stored is None else stored.offset

    def losses(self, group_id: str, now_ms: int) -> dict[TopicPartition, Loss]:
        """Return what is remembered of the records that a group has missed."""
        return self._losses.of_group(group_id, self._groups.time.timestamp_ms(now_ms))

    # --- Inside ---

    def _concerned_groups(self, before: ClusterImage, image: ClusterImage) -> list[str]:
        """Return the groups that get a new image at once; the others get it with a request."""
        if self._loading is not None or before.brokers is not image.brokers:
            return self._groups.group_ids()
        names = changed_keys(before.topics, image.topics)
        ids = [before.topics[name].topic_id for name in names if name in before.topics]
        configured = changed_keys(before.group_configs, image.group_configs)
        return sorted({*self._groups.interested_in([*names, *ids]), *configured})

    def _catch_up(self, group_id: str) -> None:
        group = self._groups.get(group_id)
        if isinstance(group, ConsumerGroup | ShareGroup):
            group.catch_up(self._image)

    def _release_images(self, group_ids: Iterable[str]) -> None:
        """An abandoned group gets no request, and would keep an old image until it expires."""
        for group in map(self._groups.get, group_ids):
            if isinstance(group, ConsumerGroup | ShareGroup) and group.is_empty:
                group.catch_up(_NO_IMAGE)

    def _expire_losses(self, group_id: str, now_ms: int, effects: Effects) -> None:
        self._losses.expire(group_id, self._groups.time.timestamp_ms(now_ms), effects)

    def _correct_timestamps(self, effects: Effects) -> None:
        count = 0
        for group_id, correction in self._groups.time.corrections():
            self._offsets.correct(group_id, correction, effects)
            if (group := self._groups.classic(group_id)) is not None:
                group.correct(correction, effects)
            count += 1 + self._offsets.count(group_id)
            if count >= EXPIRED_OFFSETS_PER_TICK_MAX:
                return

    def _expire(self, group_id: str, now_ms: int, effects: Effects) -> None:
        group = self._groups.get(group_id)
        if group is None or self._offsets.has_pending(group_id):
            return
        if isinstance(group, ShareGroup):
            if group.is_disposable:
                self._groups.bury(group, effects)
                self._groups.forget(group_id)
            return
        since_ms = self._groups.empty_since_ms(group)
        retention_ms = max(self._settings.offsets_retention_ms, self._confirmed_retention_ms())
        expiry = expiry_of(group, since_ms, retention_ms, self._groups.time, now_ms)
        if expiry is not None:
            self._expiry.expire(group, expiry, self._image, effects)
        self._expire_losses(group_id, now_ms, effects)
        expected = isinstance(group, ClassicGroup) and group.members.pending
        if group.is_empty and not expected and not self._offsets.has_any(group_id):
            self._groups.bury(group, effects)
            self._groups.forget(group_id)

    def _forget_deleted_topics(self, effects: Effects) -> None:
        if self._deleted_topics:
            self._offsets.topics_deleted(self._deleted_topics, effects)
            self._deleted_topics.clear()

    def _storable(self, record: GroupRecord) -> GroupRecord:
        if self._may_copy(len(self._image.erasures)):
            return record
        return replace(record, value=value_without_errors(record.key, record.value))

    def _settled(self, effects: Effects) -> Effects:
        if effects.records and not self._may_copy(len(self._image.erasures)):
            effects.records[:] = map(self._storable, effects.records)
        self._new_partitions.store_with(effects)
        for answer in effects.answers:
            self._waiting.pop(answer.token, None)
        return effects
