"""The history of transactions on a compacted topic, and the pure function that checks it.

The check relies on three properties of the workload:

* Each key belongs to one producer, so the order of a key's writes is the order of that producer's
  transactions.
* Each transaction writes *receipts*: keys that are never written again, which compaction must keep.
  So a transaction in doubt was committed if and only if a reader saw a record of it.
* The last transaction, of the producer :data:`CLOSING`, writes to every partition. A reader has
  reached the end when it has seen all of it.

Compaction excuses a missing record in two cases only: a later committed transaction wrote its key,
or it is a tombstone.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

CLOSING: Final = "closing"
EXAMPLES_MAX: Final = 5


class Outcome(Enum):
    """What the producer knows about the end of a transaction."""

    COMMITTED = "committed"
    ABORTED = "aborted"
    """No commit was requested, or the commit was rejected."""
    IN_DOUBT = "in doubt"


class Violation(Enum):
    """The ways in which a history can be wrong."""

    NEVER_WRITTEN = "record that nobody wrote"
    ABORTED_READ = "aborted record read"
    OUT_OF_ORDER = "record repeated or out of order"
    PARTIAL = "transaction read in part"
    LOST = "committed transaction missing"
    WRONG_LAST_VALUE = "wrong last value"
    UNDELETED = "deleted key has a value"
    STUCK = "reader did not reach the end"
    NOT_EXERCISED = "not exercised"


class Write(NamedTuple):
    """One record of a transaction; a value of ``None`` is a tombstone."""

    partition: int
    key: str
    value: str | None


class Transaction(NamedTuple):
    """One transaction, with at most one write per key; ``number`` rises per producer."""

    producer: str
    number: int
    writes: Sequence[Write]
    outcome: Outcome

    @property
    def name(self) -> str:
        """The name that its records carry in a header."""
        return f"{self.producer}/{self.number}"


class Seen(NamedTuple):
    """One record that a ``read_committed`` reader received."""

    transaction: str
    offset: int
    write: Write


class Replica(NamedTuple):
    """The partitions of one broker, read from the start after the last transaction."""

    records: Sequence[Seen]
    commit_markers: int


@dataclass(frozen=True, slots=True)
class TransactionHistory:
    """Everything that was written and read; readers and replicas are by name."""

    transactions: Sequence[Transaction]
    readers: Mapping[str, Sequence[Seen]]
    """Consumers that ran during the faults."""
    replicas: Mapping[str, Replica]


@dataclass(frozen=True, slots=True)
class Verdict:
    """The figures of a history, and its violations with their examples."""

    counts: Mapping[str, int]
    violations: Mapping[Violation, Sequence[str]]

    @property
    def is_clean(self) -> bool:
        """Whether there is no violation."""
        return not self.violations

    def table(self) -> str:
        """Return the verdict as lines of text."""
        rows = {**self.counts, **{k.value: len(self.violations.get(k, ())) for k in Violation}}
        width = max(map(len, rows))
        lines = [f"  {name:<{width}}  {number:>8,}" for name, number in rows.items()]
        for kind, examples in self.violations.items():
            lines += [f"  {kind.value}: {example}" for example in examples[:EXAMPLES_MAX]]
        return "\n".join(lines)


_Finding = tuple[Violation, str]


def check(history: TransactionHistory) -> Verdict:
    """Return what is wrong with ``history``, including what it failed to exercise."""
    expected = _Expected(history)
    outcomes = Counter(transaction.outcome for transaction in history.transactions)
    counts = {f"transactions {outcome.value}": outcomes[outcome] for outcome in Outcome}
    commits = Counter(t.producer for t in history.transactions if t.outcome is Outcome.COMMITTED)
    counts |= {f"commits of {name}": count for name, count in commits.items() if name != CLOSING}
    findings = list(_unexercised_clients(history))
    for name, records in history.readers.items():
        findings += [(kind, f"{name}: {text}") for kind, text in expected.of_reader(records)]
    for name, replica in history.replicas.items():
        findings += [(kind, f"{name}: {text}") for kind, text in expected.of_replica(replica)]
        if not expected.has_reached_end(replica.records):
            continue
        for what, count in expected.removed_from(replica).items():
            counts[f"{what} removed on {name}"] = count
            if not count:
                findings.append((Violation.NOT_EXERCISED, f"{name}: compaction removed no {what}"))
    violations = defaultdict(list)
    for kind, text in findings:
        violations[kind].append(text)
    return Verdict(counts, dict(violations))


def _unexercised_clients(history: TransactionHistory) -> Iterator[_Finding]:
    producers = {each.producer for each in history.transactions} - {CLOSING}
    ended = {(each.producer, each.outcome) for each in history.transactions}
    for producer in sorted(producers):
        for outcome in (Outcome.COMMITTED, Outcome.ABORTED):
            if (producer, outcome) not in ended:
                yield Violation.NOT_EXERCISED, f"{producer} {outcome.value} no transaction"
    parts = {"producer": producers, "reader": history.readers, "replica": history.replicas}
    for what, present in parts.items():
        if not present:
            yield Violation.NOT_EXERCISED, f"the history has no {what}"


class _Expected:
    """What readers must see, given the transactions that were committed."""

    def __init__(self, history: TransactionHistory) -> None:
        readings = [*history.readers.values(), *(r.records for r in history.replicas.values())]
        seen = {record.transaction for records in readings for record in records}
        self._by_name = {each.name: each for each in history.transactions}
        self._committed = [
            each
            for each in sorted(history.transactions, key=lambda each: each.number)
            if each.outcome is Outcome.COMMITTED
            or (each.outcome is Outcome.IN_DOUBT and each.name in seen)
        ]
        self._last = {w.key: (each.name, w) for each in self._committed for w in each.writes}
        self._closing = {w for t in self._committed if t.producer == CLOSING for w in t.writes}

    def has_reached_end(self, records: Sequence[Seen]) -> bool:
        return bool(self._closing) and self._closing <= {record.write for record in records}

    def of_reader(self, records: Sequence[Seen]) -> Iterator[_Finding]:
        yield from self._wrong_records(records)
        if self.has_reached_end(records):
            yield from self._missing_records(records)
        else:
            last = {record.write.partition: record.offset for record in records}
            yield Violation.STUCK, f"last offsets by partition: {dict(sorted(last.items()))}"

    def of_replica(self, replica: Replica) -> Iterator[_Finding]:
        """Check the final state too; a reader that lags may miss a tombstone, a replica may not."""
        yield from self.of_reader(replica.records)
        if not self.has_reached_end(replica.records):
            return
        state = {record.write.key: record.write.value for record in replica.records}
        for key, (name, write) in self._last.items():
            if (value := state.get(key)) != write.value:
                kind = Violation.UNDELETED if write.value is None else Violation.WRONG_LAST_VALUE
                yield kind, f"{key} is {value!r}, but {name} committed {write}"

    def removed_from(self, replica: Replica) -> dict[str, int]:
        """Return lower bounds of what compaction removed."""
        present = {(record.transaction, record.write) for record in replica.records}
        written = {(each.name, write) for each in self._committed for write in each.writes}
        last = set(self._last.values())
        markers = len({(name, write.partition) for name, write in written})
        return {
            "overwritten records": len(written - last - present),
            "tombstones": sum(write.value is None for _, write in last - present),
            "commit markers": max(0, markers - replica.commit_markers),
        }

    def _wrong_records(self, records: Sequence[Seen]) -> Iterator[_Finding]:
        offsets: dict[int, int] = {}
        numbers: dict[str, int] = {}
        for record in records:
            transaction, write = self._by_name.get(record.transaction), record.write
            if transaction is None or write not in transaction.writes:
                yield Violation.NEVER_WRITTEN, str(record)
                continue
            if transaction.outcome is Outcome.ABORTED:
                yield Violation.ABORTED_READ, str(record)
            if record.offset <= offsets.get(write.partition, -1) or (
                transaction.number <= numbers.get(write.key, -1)
            ):
                yield Violation.OUT_OF_ORDER, str(record)
            offsets[write.partition] = record.offset
            numbers[write.key] = transaction.number

    def _missing_records(self, records: Sequence[Seen]) -> Iterator[_Finding]:
        present = {(record.transaction, record.write) for record in records}
        names = {record.transaction for record in records}
        for each in self._committed:
            missing = [
                write
                for write in each.writes
                if write.value is not None
                and self._last[write.key][0] == each.name
                and (each.name, write) not in present
            ]
            if missing:
                kind = Violation.PARTIAL if each.name in names else Violation.LOST
                yield kind, f"{each.name} ({each.outcome.value}) lacks {missing}"
