"""A loader as a copy outside the brokers (:mod:`ottla.model.external_copies`).

Once per second, it reports the lowest count of applied erasures in its ledger, and learns of new
erasures. From then on it omits their records (``erased_records.py``). Then it deletes their rows
(``erased_rows.py``), and raises a table's count in the same transaction. So a destination that is
restored has a lower count again, and the erasures are repeated.
"""

import logging
import math
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import lru_cache
from typing import Final

from psycopg import Connection

from ottla.common.erasing.selectors import Selector
from ottla.common.postgresql.table import read_table
from ottla.model.erasures import Erasure
from ottla.model.errors import (
    OttlaError,
    PolicyViolationError,
    TopicAuthorizationError,
    UnsupportedVersionError,
)
from ottla.model.external_copies import CopyKind, ExternalCopy, PendingErasures
from ottla.model.replacing import replace
from ottla.model.wording import named
from ottla.tools.connect.loaders import Target
from ottla.tools.loading.cluster import Cluster
from ottla.tools.loading.dead_letters import DeadLetters
from ottla.tools.loading.decoding import Decoder
from ottla.tools.loading.erased_records import ErasedRecords
from ottla.tools.loading.erased_rows import ErasedRows, UnknownOriginsError
from ottla.tools.loading.errors import MovedError, StoppedError
from ottla.tools.loading.ledger import Entry, Ledger
from ottla.tools.loading.messages import Topic

ASK_EVERY_S: Final = 1.0
_RETRY_S: Final = 10.0
"""A failing call can hold up loading for three seconds."""
_WARN_EVERY_S: Final = 600.0
_EPOCHS_CACHED: Final = 10_000
_PROBLEM_ERASED: Final = "an erasure has removed the reason, which may have quoted a record"
"""Replaces a problem until the next attempt, because the topic is still not being read."""

_log: Final = logging.getLogger(__name__)


class Erasures:
    """See above."""

    def __init__(
        self, cluster: Cluster, target: Target, decoder: Decoder, clock: Callable[[], float]
    ) -> None:
        self._cluster, self._target, self._decoder, self._clock = cluster, target, decoder, clock
        self.cluster_id, self.end = "", 0
        """The erasures that are known; their number means something only in that cluster."""
        self._erasures: list[Erasure] = []
        self._topics: frozenset[str] = frozenset()
        """Those whose erasures are known."""
        self._why_unknown = ""
        self._records: dict[str, ErasedRecords] = {}
        self._epoch_end = lru_cache(_EPOCHS_CACHED)(cluster.epoch_end)
        self._copy: ExternalCopy | None = None
        self._pending: dict[int, PendingErasures] = {}
        """By the count of a table."""
        self._ask_at_s = self._warn_at_s = -math.inf

    def reassign(self) -> None:
        """Ask at once, because there may be new topics."""
        self._ask_at_s = -math.inf

    def check_known(self, topic: str) -> None:
        """A loader that has ever reached a cluster does not start without the erasures."""
        if self._why_unknown and topic not in self._topics:
            raise StoppedError(f"its erasures cannot be read: {self._why_unknown}")

    def known_for(self, topic: str) -> int:
        """Return the count of a new table, which never gets the records of known erasures."""
        return self.end if topic in self._topics else 0

    def of(self, topic: str) -> ErasedRecords:
        """Return the filter of a topic's records."""
        if topic not in self._records:
            selectors = _selectors(self._erasures, topic)
            self._records[topic] = ErasedRecords(selectors, self._decoder, self._epoch_end)
        return self._records[topic]

    def ask(self, ledger: Ledger, assigned: Collection[str]) -> list[str] | None:
        """Report, if it is time; then return the topics whose tables lack erasures."""
        if self._clock() < self._ask_at_s:
            return None
        entries = {topic: it for topic, it in ledger.entries().items() if it.table or it.letters}
        stored_id = max((each.cluster_id for each in entries.values()), default="")
        self.cluster_id = self.cluster_id or stored_id
        try:
            entries = self._report_readable(ledger, entries, assigned)
        except OttlaError as error:
            is_upgrading = isinstance(error, PolicyViolationError | UnsupportedVersionError)
            self._why_unknown = str(error) if self.cluster_id and not is_upgrading else ""
            self._ask_at_s = self._clock() + _RETRY_S
            self._warn(f"erasures cannot be applied for now: {error}")
            return None
        self._ask_at_s = self._clock() + ASK_EVERY_S
        self._pending.clear()
        self._epoch_end.cache_clear()
        return [t for t, e in entries.items() if self._progress(e) != (self.cluster_id, self.end)]

    def apply(self, connection: Connection, ledger: Ledger, name: str, topic: Topic | None) -> None:
        """Apply the erasures that a table lacks. It has a ``topic`` if that is assigned."""
        count = self._count(before := ledger.entries(name).get(name, Entry()))
        if count not in self._pending:
            assert self._copy is not None
            self._pending[count] = self._cluster.report(
                self._copy, cluster_id=self.cluster_id, first=count
            )
        # A newer one must first be known to the filter.
        known = {each.erasure_id for each in self._erasures}
        selectors = _selectors(
            (each for each in self._pending[count].erasures if each.erasure_id in known), name
        )
        with connection.transaction():
            entry = ledger.lock(name)
            if not entry.topic_id or self._progress(entry) != self._progress(before):
                raise MovedError
            if selectors:
                self._delete_letters(ledger.letters(name), entry, selectors)
                if entry.table is not None:
                    entry = self._delete_rows(connection, ledger, entry, selectors, topic)
                ledger.store(name, replace(entry, has_erasures=True))
                if entry.problem is not None:
                    ledger.note_problem(name, _PROBLEM_ERASED)
            ledger.store_progress(name, self.cluster_id, self.end)

    def _delete_letters(
        self, letters: DeadLetters, entry: Entry, selectors: list[Selector]
    ) -> None:
        erased = ErasedRecords(selectors, self._decoder, self._epoch_end)
        for records in letters.pages(only_resent=False) if entry.letters else ():
            letters.remove([each for each in records if erased.includes_letter(entry, each)])

    def _delete_rows(
        self,
        connection: Connection,
        ledger: Ledger,
        entry: Entry,
        selectors: list[Selector],
        topic: Topic | None,
    ) -> Entry:
        assert entry.table is not None
        table, has_key = read_table(connection, entry.table), bool(self._target.key)
        is_whole = bool(topic and (topic.id, topic.cleanup_policy) == (entry.topic_id, "compact"))
        rows = ErasedRows(
            table,
            entry,
            selectors,
            self._decoder,
            is_whole=is_whole and not has_key,
            has_key=has_key,
        )
        try:
            return rows.delete(connection)
        except UnknownOriginsError:
            ids = list(dict.fromkeys(each.erasure.erasure_id for each in selectors))
            confirmation = ledger.confirming(selectors[0].topic.name, self.cluster_id, self.end)
            raise StoppedError(
                f"table {entry.table} has rows that Ottla 0.8.0 loaded, and does not show which of "
                f"them {named(ids)} erased; drop it to load the topic again, or delete those rows "
                f"and run this statement in the destination: {confirmation}"
            ) from None

    def _report_readable(
        self, ledger: Ledger, entries: dict[str, Entry], assigned: Collection[str]
    ) -> dict[str, Entry]:
        """Report the tables of former topics too, unless the loader may no longer read those."""
        try:
            self._report(ledger, entries, {*assigned, *entries})
        except TopicAuthorizationError as error:
            if entries.keys() <= set(assigned):
                raise
            self._warn(f"erasures do not reach the tables of this loader's former topics: {error}")
            entries = {topic: entry for topic, entry in entries.items() if topic in assigned}
            self._report(ledger, entries, assigned)
        return entries

    def _report(
        self, ledger: Ledger, entries: Mapping[str, Entry], topics: Collection[str]
    ) -> None:
        if not topics:
            return
        self._copy = ExternalCopy(
            copy_id=ledger.copy_id,
            kind=CopyKind.LOADER,
            name=self._target.loader,
            topics=tuple(sorted(topics)),
            erasures_applied=min(map(self._count, entries.values()), default=self.end),
        )
        first = self.end if self._topics.issuperset(topics) else 0
        new = self._cluster.report(self._copy, cluster_id=self.cluster_id, first=first)
        is_all = first == 0 or new.cluster_id != self.cluster_id
        if new.erasures or (is_all and self._erasures):
            self._erasures = [*(() if is_all else self._erasures), *new.erasures]
            self._records.clear()
        if new.cluster_id != self.cluster_id:
            self._copy = replace(self._copy, erasures_applied=0)
        if new.end != self.end:
            ledger.forget_dropped_tables()
        self.cluster_id, self.end, self._topics = new.cluster_id, new.end, frozenset(topics)

    def _count(self, entry: Entry) -> int:
        return entry.erasures_applied if entry.cluster_id == self.cluster_id else 0

    @staticmethod
    def _progress(entry: Entry) -> tuple[str, int]:
        return entry.cluster_id, entry.erasures_applied

    def _warn(self, message: str) -> None:
        if self._clock() >= self._warn_at_s:
            self._warn_at_s = self._clock() + _WARN_EVERY_S
            _log.warning("%s", message)


def _selectors(erasures: Iterable[Erasure], name: str) -> list[Selector]:
    return [
        Selector(it, topic) for it in erasures for topic in it.named_topics if topic.name == name
    ]
