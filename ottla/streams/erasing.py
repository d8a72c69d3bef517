"""Applies erasures to the local state of an instance, between two records.

The brokers erase the changelogs. So an entry that is erased as a whole is simply deleted from the
store, while one that only quotes an erased record is written again without that.

RocksDB may still have any value that was ever deleted, so every store is then compacted.
"""

# ruff: noqa: ANN401, SLF001 -- Quix Streams has no public hooks for this

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from quixstreams import Application
from quixstreams.state.metadata import TTL_INDEX_CF_NAME
from quixstreams.state.rocksdb import RocksDBStorePartition
from quixstreams.state.rocksdb.timestamped import TimestampedStore
from quixstreams.state.rocksdb.ttl_codec import TTL_STAMP_BYTES
from rocksdict import BottommostLevelCompaction, CompactOptions  # type: ignore[import-not-found]

from ottla.client.profile import Profile
from ottla.streams.erasure_reports import Backlog, ErasureReports
from ottla.streams.inputs import Inputs
from ottla.streams.lineage import Lineage, set_trace
from ottla.streams.local_state import LocalState, remove_directory
from ottla.streams.texts import GONE, Shape, texts_in
from ottla.streams.traced_state import MAIN_FAMILY, Kind, Place, Tracer


class Erasing:
    """What an application with state or repartition topics does for erasures."""

    def __init__(
        self, app: Application, directory: Path, profile: Profile | None, local_state: LocalState
    ) -> None:
        self.has_assignment = False
        """Whether the group has said which partitions the instance has, if any."""
        self._app, self._directory, self._profile = app, directory, profile
        self._local_state = local_state
        self._inputs = Inputs(app)
        self._reports: ErasureReports | None = None
        self._cleaned = Backlog()
        app._dataframe_registry.register_periodic_task(self._between_records)
        app._consumer.poll_row = partial(self._poll, app._consumer.poll_row)
        if (recovery := app._state_manager._recovery_manager) is not None:
            generate = recovery._generate_recovery_partitions
            recovery._generate_recovery_partitions = partial(_traced_recoveries, generate)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Trace the records and follow the erasures, if the application keeps anything."""
        app = self._app
        if not (app._state_manager.stores or app._topic_manager.repartition_topics):
            yield
            return
        for store in self._stores():
            create = partial(type(store).create_new_partition, store)
            store.create_new_partition = partial(self._traced_partition, store, create)
        self._local_state.discard_abandoned()
        self._reports = ErasureReports(app, self._directory, self._profile, self._inputs)
        with self._inputs.tracing(), self._reports.running():
            yield

    def _stores(self) -> list[Any]:
        return [
            each for named in self._app._state_manager.stores.values() for each in named.values()
        ]

    def _traced_partition(self, store: Any, create: Callable[[int], Any], number: int) -> Any:
        other = Kind.RECORDS if isinstance(store, TimestampedStore) else Kind.FUNCTION
        kind, shape = self._app._topology.stores.get(
            (store.stream_id, store.name), (other, Shape())
        )
        topic = self._app._topic_manager._internal_name("changelog", store.stream_id, store.name)
        return Tracer(create(number), topic, kind, shape, self._inputs).partition

    def _poll(self, poll: Callable[..., Any], **options: Any) -> Any:
        """A poll may bring both an assignment and its first record."""
        rows = poll(**options)
        if self._is_due() and self._app._processing_context.checkpoint.empty():
            self._apply()
        return rows

    def _between_records(self) -> None:
        set_trace(None)
        if self._is_due():
            self._apply()

    def _is_due(self) -> bool:
        if self._reports is None or self._reports.backlog is self._cleaned:
            return False
        is_settled = self.has_assignment and not self._app._state_manager.recovery_required
        return is_settled and bool(self._reports.backlog.erasures)

    def _apply(self) -> None:
        assert self._reports is not None
        backlog, context = self._reports.backlog, self._app._processing_context
        context.commit_checkpoint(force=True)
        rewritten = []
        for store in self._stores():
            for number, partition in store.partitions.items():
                if quoting := self._delete_erased(partition.tracer):
                    place = (store.stream_id, number, store.name)
                    rewritten.append(context.checkpoint.get_store_transaction(*place))
                    self._rewrite(partition.tracer, rewritten[-1], quoting)
        context.commit_checkpoint(force=True)
        if not all(each.completed for each in rewritten):  # a sink is unavailable
            return
        for store in self._stores():
            for partition in store.partitions.values():
                _compact(partition)
        for path in self._local_state.closed_directories():
            self._clean_closed(path)
        self._app._run_tracker.timeout_refresh()
        self._cleaned = backlog
        self._reports.confirm(backlog)

    def _clean_closed(self, path: Path) -> None:
        if self._app._state_manager.using_changelogs:
            remove_directory(path, "it may have erased records")
            return
        store = next((each for each in self._stores() if _has_directory(each, path)), None)
        if store is None:
            remove_directory(path, "it may have erased records, and the program no longer has it")
            return
        with store.create_new_partition(int(path.name)) as partition:
            quoting = self._delete_erased(partition.tracer)
            with partition.begin() as transaction:
                self._rewrite(partition.tracer, transaction, quoting)
            _compact(partition)

    def _delete_erased(self, tracer: Tracer) -> dict[Place, Lineage]:
        """Delete the entries that are erased as a whole, and return those with erased quotes."""
        quoting = {}
        for place, lineage in tracer.lineages():
            if any(map(self._inputs.is_erased, lineage.origins)):
                tracer.discard(place)
            elif lineage.quotes and self._inputs.has_erased(lineage):
                quoting[place] = lineage
        return quoting

    def _rewrite(self, tracer: Tracer, transaction: Any, quoting: dict[Place, Lineage]) -> None:
        partition, cache = tracer.partition, transaction._update_cache
        for (family, key), lineage in quoting.items():
            is_erased = self._inputs.is_erased
            erased = {text for text, each in lineage.quotes.items() if any(map(is_erased, each))}
            stored, left = tracer.family(family).get(key), GONE
            stamp = (stored or b"")[: TTL_STAMP_BYTES * partition.uses_ttl_stamps]
            if stored and family == MAIN_FAMILY and not tracer.has_copies:
                left = tracer.without(stored[len(stamp) :], erased)
            if left is GONE:
                cache.delete(key, b"", family)
                tracer.replace_lineage((family, key), lineage)
            else:
                cache.set(key, stamp + partition._dumps(left), b"", family)
                texts = texts_in(left, tracer.shape.picked)
                quotes = {text: lineage.quotes[text] for text in texts & lineage.quotes.keys()}
                tracer.replace_lineage((family, key), Lineage(lineage.origins, quotes))


def _traced_recoveries(generate: Callable[..., list[Any]], **options: Any) -> list[Any]:
    recoveries = generate(**options)
    for each in recoveries:
        apply = each.recover_from_changelog_message
        each.recover_from_changelog_message = partial(each._store_partition.tracer.recover, apply)
    return recoveries


def _has_directory(store: Any, path: Path) -> bool:
    return bool(getattr(store, "_partitions_dir", None) == path.parent)


def _compact(partition: Any) -> None:
    """Rewrite all files of a store; opening it again replaces those that list their keys."""
    if not isinstance(partition, RocksDBStorePartition):
        return
    _forget_expiry_of_deleted(partition)
    options = CompactOptions()
    options.set_bottommost_level_compaction(BottommostLevelCompaction.force())
    for name in partition.list_column_families():
        partition.get_or_create_column_family(name).compact_range(None, None, options)
    partition.close()
    partition._db = partition._init_rocksdb()
    for log in Path(partition.path).glob("LOG.old.*"):
        log.unlink()


def _forget_expiry_of_deleted(partition: Any) -> None:
    """The index for ``ttl`` keeps the key of a deleted entry until its time is over."""
    if TTL_INDEX_CF_NAME in partition.list_column_families():
        index = partition.get_or_create_column_family(TTL_INDEX_CF_NAME)
        for key in index.keys():  # noqa: SIM118 -- it is not a dictionary
            if not partition.exists(key[TTL_STAMP_BYTES:]):
                del index[key]
