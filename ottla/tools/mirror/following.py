"""Keeps the copies in step with the source's topics, and decides which partitions are copied.

:meth:`Follower.step` compares the two clusters, creates what is missing, and gives the copier a
cursor for each partition that has none. That is the only way in which copying begins: at the
start, after a failure on either side, and under a new leader. It reads the copy's end, checks that
the source continues there, and stores the leader's epoch before anything is read from that leader.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import OttlaError, TopicAlreadyExistsError
from ottla.model.ids import TopicPartition
from ottla.model.limits import RESTORED_OFFSETS_PER_REQUEST_MAX
from ottla.model.replacing import replace
from ottla.model.wording import named
from ottla.tools.mirror.copier import Copier, Cursor
from ottla.tools.mirror.errors import MirrorError
from ottla.tools.mirror.origin import DEFAULT_OPTIONS, Options, Origin, Stop, stop_at
from ottla.tools.mirror.settings import CopySettings, settings_of_copy
from ottla.tools.mirror.source import Place, Source, SourceCluster, SourceTopic
from ottla.tools.mirror.status import MISSED_TOMBSTONES, MISSING_AT_SOURCE, why_not_written
from ottla.tools.mirror.target import UNKNOWN_OFFSET, Copy, Target, append_of

REQUESTS_AT_ONCE: Final = 32

REPORT_TIMEOUT_S: Final = 5.0
"""A report times out soon, so that a partition without a leader delays the others only briefly."""

SETTINGS_INTERVAL_MS: Final = 15_000

COMPLETE_SAVE_MIN_MS: Final = 60_000
"""``Origin.complete_ms`` is saved at most this often."""

_SAVES_PER_TOMBSTONE: Final = 8

DELETED_UNCOPIED: Final = (
    "the source deleted records before they were copied, so the copy now starts where the source "
    "does; that is normal for the repartition topics of Kafka Streams, and otherwise raise the "
    "source's retention"
)


class Followed:
    """A copy of one of the source's topics."""

    def __init__(self, copy: Copy) -> None:
        self.copy = copy
        """The copy with all that is known about it, which may be more than is saved."""
        self.saved = copy.origin
        self.settings: CopySettings | None = None
        self.saved_settings: Mapping[str, str] = {}
        self.complete_ms: dict[int, int] = {}
        """The time at which each partition was last complete; see :attr:`Origin.complete_ms`."""
        self.starts: dict[int, int] = {}
        """The log start offset that this mirror has set for each partition."""
        self.source_ends: dict[int, int] = {}
        """The source's high watermark that was last seen for each partition."""
        self.problems: dict[int, str] = {}
        """The reason why each partition has no cursor at the moment."""

    @property
    def _tombstone_ms(self) -> int | None:
        return None if self.settings is None else self.settings.tombstone_ms

    def note(self, origin: Origin) -> None:
        """Change the origin in memory."""
        self.copy = replace(self.copy, origin=origin)

    def observe(self, cursor: Cursor) -> None:
        """Keep what a cursor has seen.

        The source can have removed a tombstone that the copy lacks only if it has compacted past
        the cursor, more than ``delete.retention.ms`` after the copy was last complete.
        """
        number, origin = cursor.place.partition.partition, self.copy.origin
        self.source_ends[number] = cursor.bounds.end
        complete_ms = self.complete_ms.get(number, origin.complete_ms)
        lasts_ms = self._tombstone_ms
        if lasts_ms is not None and cursor.thinned_ms - complete_ms > lasts_ms:
            self.note(replace(origin, may_lack_tombstones=True))
        self.complete_ms[number] = max(complete_ms, cursor.complete_ms)

    def advance_complete_time(self) -> None:
        """Move :attr:`Origin.complete_ms` of a compacted topic, if that is worth saving."""
        origin, lasts_ms = self.copy.origin, self._tombstone_ms
        if lasts_ms is not None and len(self.complete_ms) == self.copy.partition_count:
            complete_ms = min(self.complete_ms.values())
            interval_ms = max(COMPLETE_SAVE_MIN_MS, lasts_ms // _SAVES_PER_TOMBSTONE)
            if complete_ms - origin.complete_ms > interval_ms:
                self.note(replace(origin, complete_ms=complete_ms))

    def problem_of(self, partition: int) -> str:
        """Return why a partition is not being copied."""
        stop = self.copy.origin.stop_of(partition)
        return self.problems.get(partition, "") if stop is None else stop.text


class Follower:
    """Keeps the copies in step with the source. ``warn`` gets each problem again at every step."""

    def __init__(
        self,
        source: Source,
        target: Target,
        tasks: asyncio.TaskGroup,
        *,
        is_selected: Callable[[str], bool],
        options: Options | None,
        warn: Callable[[str], None],
        advance: Callable[[int, int], None],
    ) -> None:
        self._source = source
        self._target = target
        self._is_selected = is_selected
        self._options = options
        self._wall_ms = target.connections.wall_ms
        self._warn = warn
        self._settings_read_ms = 0
        self.topics: Final[dict[str, Followed]] = {}
        self.has_failure: Final = asyncio.Event()
        """This event is set when a partition waits for the next step."""
        self.copier: Final = Copier(
            source,
            target,
            tasks,
            on_failure=self._on_failure,
            needs_warning=self._needs_warning,
            advance=advance,
        )

    async def step(self) -> None:
        """Compare the clusters, create what is missing, and start cursors where there are none.

        The failure of one topic or partition does not affect the others.
        """
        self.has_failure.clear()
        self._learn(existing := await self._target.topics(self._is_selected))
        try:
            cluster = await self._source.describe()
        except OttlaError as error:
            for topic in self.topics.values():
                self._note_problem(topic.copy.partitions, error)
            raise
        await self._follow_topics(cluster, existing)
        await self._resume(self._places_without_cursors(cluster))
        for name, topic in self.topics.items():
            for stop, numbers in topic.copy.origin.stops.items():
                partitions = [TopicPartition(name, each) for each in numbers]
                self._warn(f"stopped copying {named(partitions)}: {stop.text}")
            if topic.copy.origin.may_lack_tombstones:
                self._warn(f"{name}: {MISSED_TOMBSTONES}")

    # --- Topics ---

    def _learn(self, existing: Mapping[str, Copy | None]) -> None:
        """Forget the copies that were promoted or deleted, and merge what the others store."""
        for name, topic in list(self.topics.items()):
            stored = existing.get(name)
            if stored is None or stored.topic_id != topic.copy.topic_id:
                self._drop(topic.copy.partitions)
                del self.topics[name]
            else:
                topic.copy = replace(
                    stored,
                    partition_count=max(stored.partition_count, topic.copy.partition_count),
                    origin=stored.origin.merged(topic.copy.origin),
                )
                topic.saved = stored.origin

    async def _follow_topics(
        self, cluster: SourceCluster, existing: Mapping[str, Copy | None]
    ) -> None:
        for name, copy in existing.items():
            if name in self.topics:
                continue
            if copy is not None and copy.origin.cluster_id == cluster.cluster_id:
                self.topics[name] = Followed(await self._with_own_options(copy))
            elif name in cluster.topics:
                self._warn(why_not_written(name, copy))
        names = [
            name
            for name in cluster.topics
            if self._is_selected(name) and (name in self.topics or name not in existing)
        ]
        if abs(self._wall_ms() - self._settings_read_ms) < SETTINGS_INTERVAL_MS:
            due = [n for n in names if n not in self.topics or self.topics[n].settings is None]
        else:
            due, self._settings_read_ms = names, self._wall_ms()
        found = await self._source.settings(due) if due else {}

        async def follow(name: str) -> None:
            try:
                if isinstance(settings := found.get(name), OttlaError):
                    raise settings
                wanted = None if settings is None else settings_of_copy(settings)
                await self._follow(cluster, cluster.topics[name], wanted)
            except TopicAlreadyExistsError:  # Another mirror was first.
                self.has_failure.set()
            except OttlaError as error:
                self._warn(f"cannot follow topic {name}: {error}")

        await for_each(names, follow, at_once=REQUESTS_AT_ONCE)

    async def _with_own_options(self, copy: Copy) -> Copy:
        """Store them once, so that two mirrors with different ones do not take turns."""
        if self._options is None:
            return copy
        origin = replace(copy.origin, options=self._options)
        wanted = replace(copy, address=self._source.address, origin=origin)
        try:
            if wanted != copy:
                wanted = replace(wanted, revision=await self._target.save(wanted, {}))
        except OttlaError as error:
            self._warn(f"cannot change the settings of {copy.name}: {error}")
        return wanted

    async def _follow(
        self, cluster: SourceCluster, original: SourceTopic, settings: CopySettings | None
    ) -> None:
        name, count = original.name, len(original.places)
        if name not in self.topics:
            assert settings is not None, name
            origin = Origin(
                cluster_id=cluster.cluster_id,
                topic_id=original.topic_id,
                options=self._options or DEFAULT_OPTIONS,
                complete_ms=self._wall_ms(),
            )
            address = self._source.address
            copy = await self._target.create(name, count, settings.copied, address, origin)
            self.topics[name] = Followed(copy)
            self.topics[name].saved_settings = settings.copied
        topic = self.topics[name]
        if topic.copy.origin.topic_id != original.topic_id:
            return  # It was recreated, and its settings are not those of the copied records.
        topic.settings = settings or topic.settings
        if count > topic.copy.partition_count:
            await self._target.add_partitions(name, count)
            topic.copy = replace(topic.copy, partition_count=count)

    def _places_without_cursors(self, cluster: SourceCluster) -> list[Place]:
        """Return what needs a cursor, and drop those of former leaders and stopped partitions."""
        waiting = []
        for name, topic in self.topics.items():
            origin, original = topic.copy.origin, cluster.topics.get(name)
            if original is None or origin.cluster_id != cluster.cluster_id:
                self._drop(topic.copy.partitions)
                self._note_problem(topic.copy.partitions, MirrorError(MISSING_AT_SOURCE))
                continue
            if original.topic_id != origin.topic_id:
                stops = dict.fromkeys(range(topic.copy.partition_count), Stop.RECREATED)
                topic.note(origin.with_findings({}, stops))
                self._drop(topic.copy.partitions)
                continue
            for place in original.places[: topic.copy.partition_count]:
                cursor = self.copier.cursors.get(place.partition)
                is_stopped = origin.stop_of(place.partition.partition) is not None
                if is_stopped or cursor is None or cursor.place != place:
                    self._drop([place.partition])
                    if not is_stopped:
                        waiting.append(place)
        return waiting

    # --- Partitions ---

    async def _resume(self, places: Sequence[Place]) -> None:
        cursors = await self._checked_cursors(places) if places else []
        await for_each(list(self.topics.values()), self._save, at_once=REQUESTS_AT_ONCE)
        saved = []
        for cursor in cursors:
            name, number = cursor.place.partition
            topic = self.topics[name]
            # A cursor starts only if its epoch was saved. Otherwise a mirror that takes over would
            # check the copy against an earlier leader than the one that it came from.
            if topic.saved.epoch_of(number) == cursor.place.leader_epoch:
                topic.problems.pop(number, None)
                saved.append(cursor)
                # A first copying that has filled only part of a large gap has missed nothing.
                end = cursor.copied_end
                if end < cursor.bounds.start and end % RESTORED_OFFSETS_PER_REQUEST_MAX:
                    self._warn(f"{name}: {DELETED_UNCOPIED}")
        self.copier.start(saved)

    async def _checked_cursors(self, places: Sequence[Place]) -> list[Cursor]:
        reported = await for_each(
            [each.partition for each in places], self.report, at_once=REQUESTS_AT_ONCE
        )
        # After the ends: another mirror may have reached them under a later epoch.
        self._learn(await self._target.topics(self._is_selected))
        ends, epochs = {}, {}
        for place, end in zip(places, reported, strict=True):
            name, number = place.partition
            if name not in self.topics:
                continue
            epoch = self.topics[name].copy.origin.epoch_of(number)
            if isinstance(end, OttlaError):
                self._note_problem([place.partition], end)
            # A lower epoch than the stored one is outdated metadata, and names a former leader.
            elif place.leader < 0 or place.leader_epoch < epoch:
                problem = MirrorError("the partition has no current leader at the source")
                self._note_problem([place.partition], problem)
            else:
                ends[place], epochs[place] = end, epoch
        all_bounds = await self._source.bounds(list(ends))
        epoch_ends = await self._source.epoch_ends({p: epochs[p] for p in ends if ends[p]})
        cursors = []
        found: dict[str, tuple[dict[int, int], dict[int, Stop]]] = {}
        for place, end in ends.items():
            name, number = place.partition
            new_epochs, stops = found.setdefault(name, ({}, {}))
            bounds, epoch_end = all_bounds[place], epoch_ends.get(place, UNKNOWN_OFFSET)
            if isinstance(bounds, OttlaError):
                self._note_problem([place.partition], bounds)
            elif isinstance(epoch_end, OttlaError):
                self._note_problem([place.partition], epoch_end)
            elif stop := stop_at(end, bounds, epoch_end):
                stops[number] = stop
                self.topics[name].source_ends[number] = bounds.end
            else:
                new_epochs[number] = place.leader_epoch
                cursors.append(Cursor(place, self.topics[name].copy.topic_id, end, bounds))
        for name, findings in found.items():
            self.topics[name].note(self.topics[name].copy.origin.with_findings(*findings))
        return cursors

    async def _save(self, topic: Followed) -> None:
        for partition in topic.copy.partitions:
            if cursor := self.copier.cursors.get(partition):
                topic.observe(cursor)
        topic.advance_complete_time()
        copy, wanted = topic.copy, topic.settings.copied if topic.settings else {}
        changed = dict(sorted(wanted.items() - topic.saved_settings.items()))

        async def store(settings: Mapping[str, str]) -> None:
            copy = topic.copy
            revision = await self._target.save(copy, settings)
            topic.copy, topic.saved = replace(topic.copy, revision=revision), copy.origin

        try:
            if copy.origin != topic.saved:
                await store({})
            if changed:  # On its own, so that a rejected setting does not stop the copying.
                await store(changed)
                topic.saved_settings = wanted
        except OttlaError as error:
            self._warn(f"cannot change the settings of {copy.name}: {error}")

    async def report(self, partition: TopicPartition) -> int | OttlaError:
        """Tell a partition's leader the source's end and any problem. Return the copy's end."""
        topic, cursor = self.topics.get(partition.topic), self.copier.cursors.get(partition)
        if topic is None:
            return MirrorError(f"{partition.topic} is no longer a copy")
        source_end = topic.source_ends.get(partition.partition, UNKNOWN_OFFSET)
        append = append_of(
            partition,
            topic.copy.topic_id,
            (),
            source_end=source_end if cursor is None else cursor.bounds.end,
            problem=topic.problem_of(partition.partition) if cursor is None else "",
        )
        copied_end = 0 if cursor is None else cursor.copied_end
        try:
            async with asyncio.timeout(REPORT_TIMEOUT_S):
                end = await self._target.send(append)
        except TimeoutError:
            return MirrorError("the copy's partition is unavailable; check this cluster's brokers")
        except OttlaError as error:
            return error
        if end < copied_end:  # An unclean election has truncated the copy.
            self._drop([partition])
            self.has_failure.set()
        return end

    async def move_starts(self) -> None:
        """Delete the records that the source has deleted."""
        starts = {}
        for partition, cursor in self.copier.cursors.items():
            topic, start = self.topics[partition.topic], min(cursor.bounds.start, cursor.copied_end)
            if topic.settings is not None and start > topic.starts.get(partition.partition, 0):
                starts[partition] = topic, start
        if starts:
            await self._target.admin.delete_records({p: start for p, (_, start) in starts.items()})
        for partition, (topic, start) in starts.items():
            topic.starts[partition.partition] = start

    def _drop(self, partitions: Iterable[TopicPartition]) -> None:
        for partition in partitions:
            if cursor := self.copier.cursors.get(partition):
                self.copier.drop(cursor)
                self.topics[partition.topic].observe(cursor)

    def _needs_warning(self, cursor: Cursor) -> bool:
        """Return whether the copy may lack tombstones, and its topic does not say so yet."""
        topic = self.topics[cursor.place.partition.topic]
        topic.observe(cursor)
        return topic.copy.origin.may_lack_tombstones and not topic.saved.may_lack_tombstones

    def _on_failure(self, cursor: Cursor, cause: OttlaError | Stop) -> None:
        name, number = cursor.place.partition
        topic = self.topics[name]
        topic.observe(cursor)
        if isinstance(cause, Stop):
            topic.note(topic.copy.origin.with_findings({}, {number: cause}))
        else:
            topic.problems[number] = str(cause)
        self.has_failure.set()

    def _note_problem(self, partitions: Iterable[TopicPartition], error: OttlaError) -> None:
        for name, number in partitions:
            self.topics[name].problems[number] = str(error)
        self.has_failure.set()
