"""``ottla log verify`` says whether a directory is sound, and its status says the same."""

import json
from pathlib import Path
from uuid import UUID

import pytest

from ottla.cli.main import run
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.ids import LeaderEpoch
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.journal.journal import Journal, JournalSettings
from tests.storage.data_directories import CONFIG, TOPIC, WALL_MS, WEB, batches, stop

CaptureFixture = pytest.CaptureFixture[str]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """A data directory with 30 records in several segments, after a clean stop."""
    manager = LogManager.claim(
        tmp_path / "data",
        file_system=PosixFileSystem(sync=False),
        cluster_id="c",
        node_id=1,
        new_directory_id=UUID(int=5),
    )
    manager.open_all(lambda _: CONFIG, wall_ms=WALL_MS)
    log = manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
    for batch in batches(30):
        log.append([batch], leader_epoch=LeaderEpoch(0), now_ms=WALL_MS)
    stop(manager, web=30)
    return tmp_path / "data"


def flip(path: Path) -> None:
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


def test_sound_directory_is_status_0(capfd: CaptureFixture, directory: Path) -> None:
    assert run(["log", "verify", str(directory)]) == 0

    assert capfd.readouterr().out.startswith("sound; partitions: 1, files: ")


def test_flipped_bit_is_status_1_and_told_with_its_file(
    capfd: CaptureFixture, directory: Path
) -> None:
    segment = min((directory / "web-0").glob("*.log"))
    flip(segment)

    assert run(["log", "verify", str(directory / "web-0")]) == 1

    finding, *_, summary = capfd.readouterr().out.splitlines()
    assert finding.startswith(f"NOT SOUND: {segment}")
    assert summary.startswith("NOT SOUND, findings: ")


def test_programs_read_what_was_found(capfd: CaptureFixture, directory: Path) -> None:
    run(["log", "verify", str(directory), "--json"])

    (summary,) = map(json.loads, capfd.readouterr().out.splitlines())
    assert (summary["kind"], summary["sound"], summary["records"]) == ("summary", True, 30)


@pytest.mark.parametrize("name", ["", "missing"])
def test_directory_that_cannot_be_checked_is_status_2(
    capfd: CaptureFixture, tmp_path: Path, name: str
) -> None:
    assert run(["log", "verify", str(tmp_path / name)]) == 2

    assert "specify a broker's data directory" in capfd.readouterr().err


def with_journal(directory):
    """Leave a journal of three entries, as a crash does; return its file."""
    (directory / ".kafka_cleanshutdown").unlink()
    journal = Journal(
        directory, file_system=PosixFileSystem(sync=False), settings=JournalSettings()
    )
    journal.grow()
    for _ in range(3):
        journal.write(bytes(8))
    journal.record_end()
    journal.close()
    return next(journal.directory.iterdir())


@pytest.mark.parametrize(
    ("command", "path"), [("verify", "."), ("verify", "web-0"), ("dump", f"web-0/{0:020d}.log")]
)
def test_tools_say_that_a_journal_may_have_more(capfd, directory, command, path):
    with_journal(directory)

    assert run(["log", command, str(directory / path)]) == 0

    assert "may be only in" in capfd.readouterr().err


def test_nothing_is_said_of_a_journal_after_a_clean_stop(capfd, directory):
    run(["log", "verify", str(directory)])

    assert "journal" not in capfd.readouterr().err


def test_damaged_journal_is_a_finding(capfd, directory):
    file = with_journal(directory)
    file.write_bytes(bytes(8) + file.read_bytes()[8:])

    assert run(["log", "verify", str(directory)]) == 1

    assert "entry 0 in" in capfd.readouterr().out


@pytest.mark.parametrize(
    ("damage", "finding"),
    [
        (lambda file: file.unlink(), "is missing or empty"),
        (lambda file: file.write_bytes(file.read_bytes()[:80]), "was truncated to 80 bytes"),
        (lambda file: file.write_bytes(file.read_bytes()[:80].ljust(1 << 18, b"\0")), "entry 2 in"),
    ],
    ids=["removed", "truncated", "zeroed"],
)
def test_journal_that_lost_its_end_is_a_finding(capfd, directory, damage, finding):
    damage(with_journal(directory))

    assert run(["log", "verify", str(directory)]) == 1

    assert finding in capfd.readouterr().out
