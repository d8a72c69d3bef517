"""Whatever happens to an index file, it reports damage or is right up to its checkpoint."""

import random
from contextlib import closing

import pytest

from ottla.common.runtime.databases import open_database
from ottla.common.runtime.posix import PosixFileSystem
from ottla.storage.keys.entries import ALL_OFFSETS, Entry, digest, pack
from ottla.storage.keys.index_file import Connections, IndexFile
from ottla.storage.keys.runs import Checkpoint, DamagedIndexError, RunBuilder

PAGE = 4096
NAMES = ("key-index.sqlite", "key-index.sqlite-wal")
KEYS = [digest(b"%d" % number) for number in range(24)]
RUN_OFFSETS = 300


def unsynced(path):
    connection = open_database(path)
    connection.execute("PRAGMA synchronous = OFF")
    return connection


def index_file(directory, owner="ours"):
    connections = Connections(unsynced, open_max=1)
    return IndexFile(directory, owner, connections, PosixFileSystem(sync=False)), connections


def written(directory, owner):
    """Return the entries by offset, and the database with its write-ahead log after each change."""
    draw, log, versions = random.Random(owner), [], []
    file, connections = index_file(directory, owner)

    def run_from(start):
        builder = RunBuilder(draw.randbytes(8), block_entries=60)
        builder.add(sorted(log[start:]))
        return builder.finish(start_offset=start, end_offset=len(log)), builder.blocks

    for number in range(5):
        connections.close(directory / NAMES[0])
        start = len(log)
        for offset in range(start, start + RUN_OFFSETS):
            key = draw.choice(KEYS[3 * number : -2])
            log.append(pack(key, 2 * offset + draw.randrange(2)))
        file.append(*run_from(start), Checkpoint(end_offset=len(log)))
        if number == 2:
            file.substitute(file.manifest.runs, *run_from(0), start_offset=0)
            while file.delete_unused():
                pass
        versions.append([(directory / name).read_bytes() for name in NAMES])
    file.close()
    return log, versions


@pytest.fixture(scope="module")
def samples(tmp_path_factory):
    log, versions = written(tmp_path_factory.mktemp("ours"), "ours")
    return log, versions, written(tmp_path_factory.mktemp("other"), "other")[1][-1]


def damaged(kind, draw, versions, foreign):  # noqa: C901 -- one case per kind
    database, wal = map(bytearray, versions[-1])
    older = draw.choice(versions[1:-1])
    page, other = (slice(at, at + PAGE) for at in draw.sample(range(0, len(database), PAGE), 2))
    if draw.random() < 0.5:
        wal = b""
    match kind:
        case "flipped bit":
            target = draw.choice([database, wal or database])
            target[draw.randrange(len(target))] ^= 1 << draw.randrange(8)
        case "flipped bit in the structure":
            at = draw.choice([draw.randrange(24), draw.randrange(110), -draw.randrange(1, 400)])
            database[draw.randrange(3) * PAGE + at % PAGE] ^= 1 << draw.randrange(8)
        case "zeroed page":
            database[page] = bytes(PAGE)
        case "misplaced page":
            database[page] = database[other]
        case "lost write":
            database[page] = older[0][page].ljust(PAGE, b"\0")
        case "foreign page":
            database[page] = foreign[0][page].ljust(PAGE, b"\0")
        case "truncated":
            database = database[: draw.randrange(len(database))]
        case "truncated log":
            wal = wal[: draw.randrange(len(wal) + 1)]
        case "older file":
            database = older[0]
        case "older log":
            wal = older[1]
        case "foreign file":
            database, wal = foreign
    return database, wal


def put(directory, contents):
    for name, content in zip(NAMES, contents, strict=True):
        (directory / name).write_bytes(content)


def check(file, log, key):
    covered = log[: file.manifest.checkpoint.end_offset]
    expected = [entry for entry in covered if entry.startswith(key)]
    assert file.latest([key]) == ({key: Entry.unpack(expected[-1])} if expected else {})
    backwards = bool(key[0] & 1)
    history = file.history(key, ALL_OFFSETS, limit=len(log), backwards=backwards)
    assert history == sorted(expected, reverse=backwards)


KINDS = (
    "flipped bit",
    "flipped bit in the structure",
    "zeroed page",
    "misplaced page",
    "lost write",
    "foreign page",
    "truncated",
    "truncated log",
    "older file",
    "older log",
    "foreign file",
)


@pytest.mark.extended
@pytest.mark.parametrize("seeds", [10, pytest.param(100, marks=pytest.mark.slow)])
@pytest.mark.parametrize("kind", KINDS)
def test_damaged_file_never_gives_a_wrong_result(kind, seeds, samples, tmp_path):
    log, versions, foreign = samples
    detected = 0
    for seed in range(seeds):
        contents = damaged(kind, random.Random(f"{kind} {seed}"), versions, foreign)
        is_in_use = seed % 2
        put(tmp_path, versions[-1] if is_in_use else contents)
        file, connections = index_file(tmp_path)
        with closing(file):
            try:
                file.open(discard=False)
            except DamagedIndexError:
                detected += 1
                continue
            if is_in_use:
                connections.close(tmp_path / NAMES[0])
                put(tmp_path, contents)
            for key in KEYS:
                try:
                    check(file, log, key)
                except DamagedIndexError:
                    detected += 1
    assert detected


def test_file_of_a_killed_broker_is_complete(samples, tmp_path):
    log, versions, _ = samples
    put(tmp_path, versions[-1])
    with closing(index_file(tmp_path)[0]) as file:
        file.open(discard=False)
        assert file.manifest.checkpoint.end_offset == len(log)
        for key in KEYS:
            check(file, log, key)
