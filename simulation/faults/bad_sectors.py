"""Makes a block of a file unreadable; :mod:`simulation.machines.disk` has what then fails.

The block stays unreadable, also after a restart, until it is overwritten or its file is removed.
The caller decides whether the cluster promises to survive that: as for flipped bits, other replicas
must have the machine's records, and other voters its metadata.
"""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final

from ottla.common.record.batch import HEADER, HEADER_BYTES, BatchHeader
from ottla.common.runtime.files import BLOCK_BYTES
from ottla.model.ids import Offset
from ottla.storage.directory.partition_files import KEY_INDEX_FILE
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY
from ottla.storage.format import (
    LOG_SUFFIX,
    OFFSET_INDEX_SUFFIX,
    TIME_INDEX_SUFFIX,
    TRANSACTION_SUFFIXES,
)
from ottla.storage.journal.contents import JOURNAL_DIRECTORY
from simulation.checks.invariants import Invariants
from simulation.faults import wrong_files
from simulation.machines.node import DATA, BrokerMachine

SEGMENT: Final = "segment"
INDEX: Final = "index"
KEY_INDEX: Final = "key index"
JOURNAL: Final = "journal"
CHECKPOINT: Final = "checkpoint"
"""The checkpoint files, and the small files beside the segments, such as snapshots of producers."""
METADATA_LOG: Final = "metadata log"

READ_WHILE_RUNNING: Final[Collection[str]] = (SEGMENT, INDEX, KEY_INDEX)
READ_AT_START: Final = (JOURNAL, CHECKPOINT, METADATA_LOG)
"""The broker may lose records or its disk to these, so strike them only while it is down."""
OF_LOGS: Final = (*READ_WHILE_RUNNING, JOURNAL, CHECKPOINT)
ALL: Final = (*OF_LOGS, METADATA_LOG)

_INDEX_SUFFIXES: Final = (OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, *TRANSACTION_SUFFIXES)


def strike(
    machine: BrokerMachine, invariants: Invariants, kinds: Collection[str] = READ_WHILE_RUNNING
) -> str | None:
    """Make a block of a file of one of ``kinds`` unreadable; return which, or ``None``.

    Batches that are not committed stay readable, because no other replica may have them.
    """
    random = machine.world.random
    committed = {str(name): ledger.committed_end for name, ledger in invariants.ledgers.items()}
    sizes = _sizes(wrong_files.save(machine.disk, DATA), committed)
    present = sorted(set(kinds).intersection(map(_kind_of, sizes)))
    if not present:
        return None
    kind = random.choice(present)
    path = random.choice([path for path in sizes if _kind_of(path) == kind])
    last = sizes[path] - 1  # The next append changes its block.
    start = random.choice((random.randint(0, last), last)) // BLOCK_BYTES * BLOCK_BYTES
    machine.disk.make_unreadable(path, range(start, start + BLOCK_BYTES))
    machine.has_wrong_files = machine.may_be_damaged = True
    machine.durable_before_damage = {}
    if kind in READ_AT_START:
        invariants.got_wrong_files(machine.id)
    machine.has_unreadable_metadata |= kind == METADATA_LOG
    machine.world.counts["bad sectors"] += 1
    return f"the block at byte {start} of {path} on broker {machine.id}"


def _kind_of(path: Path) -> str | None:
    """Return ``None`` for the few files that identify the directory."""
    top = path.relative_to(DATA).parts[0]
    if top == METADATA_DIRECTORY:
        return METADATA_LOG
    if top == JOURNAL_DIRECTORY:
        return JOURNAL
    if path.parent == DATA:
        return CHECKPOINT if top.endswith("-checkpoint") else None
    if path.name == KEY_INDEX_FILE:
        return KEY_INDEX
    if path.suffix in _INDEX_SUFFIXES:
        return INDEX
    return SEGMENT if path.suffix == LOG_SUFFIX else CHECKPOINT


def _sizes(files: wrong_files.Files, committed: Mapping[str, Offset]) -> Mapping[Path, int]:
    """Return how many of its first bytes may be hit, for each file that has any."""
    sizes = {
        path: _committed_bytes(content, committed.get(path.parent.name, Offset(0)))
        if _kind_of(path) == SEGMENT
        else len(content.rstrip(b"\0"))
        for path, content in files.items()
        if _kind_of(path) is not None
    }
    return {path: size for path, size in sizes.items() if size}


def _committed_bytes(segment: bytes, end_offset: Offset) -> int:
    """Return the size of the first blocks, which hold only batches below ``end_offset``."""
    position = 0
    while len(segment) - position >= HEADER_BYTES:
        header = BatchHeader(*HEADER.unpack_from(segment, position))
        if header.next_offset > end_offset or header.size_bytes < HEADER_BYTES:
            break
        position += header.size_bytes
    return len(segment) if position >= len(segment) else position - position % BLOCK_BYTES
