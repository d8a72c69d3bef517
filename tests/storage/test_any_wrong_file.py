"""Whatever happens to one file beside the segments, a log shows what it showed, or is not trusted.

Each file has its bits flipped, is cut and is removed, after a clean stop and after ``kill -9``.
What a trusted copy shows spreads to the others when it leads: a later log start deletes their
records, and so does a segment that seems older than it is.
"""

from functools import cache

import pytest

from ottla.common.record.batch import split_batches
from ottla.model.ids import LeaderEpoch, Offset
from ottla.model.log_condition import LogCondition
from ottla.model.replacing import replace
from ottla.storage.compaction.rules import CompactedTo
from ottla.storage.log import compaction_note
from simulation.faults.wrong_files import save
from tests.storage.data_directories import (
    CONFIG,
    DATA,
    TOPIC,
    WALL_MS,
    WEB,
    claim,
    new_disk,
    start,
    stop,
)
from tests.storage.world import batch, batches_in, marker, values_in

SMALL = replace(CONFIG, segment_bytes=750, index_interval_bytes=150)
START, END = 1, 24
AMBIGUOUS = {(5, 2), (6, 2), *((END - 1, bit) for bit in (0, 1, 2, 4))}
"""Offsets and bits of epochs whose change moves a change of leader, or adds one at the end."""


@cache
def files(*, stopped):
    """Three segments and three epochs; transactions go across segments, and some are aborted."""
    disk = new_disk()
    manager, _ = start(disk, SMALL)
    log = manager.create(WEB, TOPIC, SMALL, wall_ms=WALL_MS)
    for offset in range(END):
        producer, sequence = divmod(offset, 4)
        at_ms = marker(producer=0, aborted=True).header.max_timestamp + offset
        made = (
            marker(producer=producer, aborted=producer not in {1, 4})
            if sequence == 3
            else batch(b"v", at_ms=at_ms, producer=producer, sequence=sequence, transactional=True)
        )
        log.append([made], leader_epoch=LeaderEpoch(4 * min(offset // 6, 2)), now_ms=WALL_MS)
    log.delete_records_before(Offset(START))
    log.flush()
    if stopped:
        stop(manager, web=END - 2)
    else:
        manager.checkpoint({WEB: Offset(END - 2)})
    return save(disk, DATA)


def shown(contents):
    """Open a directory with these files; ``None`` if the log knows that something is wrong."""
    disk = new_disk()
    manager = claim(disk)
    disk.make_directory(DATA / "web-0")
    for path, content in contents.items():
        if content is not None and not disk.exists(path):
            disk.open(path, create=True).append([content])
    manager.open_all(lambda _: SMALL, wall_ms=WALL_MS)
    log = manager.logs.get(WEB)
    if log is None or log.recovery.condition is LogCondition.SUSPECT:
        return None
    return {
        "records": values_in(log),
        "aborted": log.aborted_transactions(start_offset=Offset(START), end_offset=Offset(END)),
        "epochs": log.leader_epochs.entries,
        "batches": [bytes(each.view) for each in batches_in(log)],
        "ages": [segment.largest_timestamp_ms for segment in log.closed_segments()],
        "stable": log.last_stable_offset(Offset(END)),
    }


def spoiled(content, *, is_text):
    yield None
    for position, byte in enumerate(content):
        if position % 2 == 0:
            yield content[:position]
        for bit in range(4) if is_text and chr(byte).isdigit() else [position % 8]:
            yield content[:position] + bytes([byte ^ 1 << bit]) + content[position + 1 :]


@pytest.mark.extended
@pytest.mark.parametrize("stopped", [True, False], ids=["stopped", "killed"])
@pytest.mark.parametrize(
    "kind",
    [
        "log-start-offset-checkpoint",
        "recovery-point-offset-checkpoint",
        "leader-epoch-checkpoint",
        ".index",
        ".timeindex",
        ".txnindex",
        ".txncrc",
    ],
)
@pytest.mark.parametrize("step", [5, pytest.param(1, marks=pytest.mark.slow)])
def test_log_shows_the_same_or_is_not_trusted(kind, stopped, step):
    sound = files(stopped=stopped)
    expected = shown(sound)
    paths = [path for path in sound if path.name.endswith(kind)]
    assert paths
    assert len(expected["aborted"]) == 4

    for path in paths:
        contents = list(spoiled(sound[path], is_text=kind.endswith("checkpoint")))
        for content in contents[::step]:
            assert (shown({**sound, path: content}) or expected) == expected, (path, content)


@pytest.mark.parametrize("stopped", [True, False], ids=["stopped", "killed"])
def test_corrupt_leader_epoch_in_a_batch_is_corrected_and_hides_no_record(stopped):
    """No checksum covers it. At the ends of an epoch, it can look like a change of leader."""
    sound = files(stopped=stopped)
    expected = shown(sound)

    for path in (path for path in sound if path.suffix == ".log"):
        position = 0
        for each in split_batches(sound[path]):
            for bit in range(5):
                content = bytearray(sound[path])
                content[position + 15] ^= 1 << bit
                found = shown({**sound, path: content})
                assert found["records"] == expected["records"], (path, position, bit)
                if (each.header.base_offset, bit) not in AMBIGUOUS:
                    assert found == expected, (each.header.base_offset, bit)
            position += len(each.view)


def test_note_of_a_compaction_is_read_as_it_was_written_or_not_at_all():
    disk, done = new_disk(), CompactedTo(offset=4711, horizon_ms=20, finished_at_ms=10)
    compaction_note.write_compacted_to(DATA.parent, done, file_system=disk)
    path = DATA.parent / compaction_note.FILE_NAME

    for content in filter(None, spoiled(disk.read(path), is_text=True)):
        disk.replace(path, content)
        found = compaction_note.read_compacted_to(DATA.parent, file_system=disk)
        assert found in (done, CompactedTo()), content
