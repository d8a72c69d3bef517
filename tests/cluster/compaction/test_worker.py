"""The compacting process answers each job, and waits for the broker only after a new segment."""

from io import BytesIO
from pathlib import Path

import pytest

from ottla.cluster.compaction.messages import (
    GO_ON,
    DamageFound,
    GroupCompacted,
    JobFinished,
    KeysRead,
    decode_report,
    encode_job,
)
from ottla.cluster.compaction.worker import (
    OrphanedError,
    ReadThrottle,
    serve,
)
from ottla.model.limits import MIB
from ottla.runtime.posix import PosixFileSystem
from ottla.storage.segment.transaction_index import TransactionIndex
from tests.cluster.compactions import job_in

WHOLE_JOB = [KeysRead, GroupCompacted, JobFinished]


def served(*lines):
    reports = BytesIO()
    serve(BytesIO(b"".join(lines)), reports, is_orphaned=lambda: False)
    return [type(decode_report(line)) for line in reports.getvalue().splitlines()]


def test_jobs_continue_once_their_new_segments_are_in_use(tmp_path):
    job = encode_job(job_in(tmp_path))

    assert served(job, GO_ON, job, GO_ON) == WHOLE_JOB * 2


def test_job_ends_if_its_new_segment_is_not_confirmed(tmp_path):
    assert served(encode_job(job_in(tmp_path))) == [KeysRead, GroupCompacted]


def test_unchanged_segment_needs_no_confirmation(tmp_path):
    assert served(encode_job(job_in(tmp_path, keys=(b"a", b"b", b"c")))) == WHOLE_JOB


def test_damage_ends_only_its_own_job(tmp_path):
    damaged, sound = job_in(tmp_path, next_offset=9), job_in(tmp_path)

    assert served(encode_job(damaged), encode_job(sound), GO_ON) == [DamageFound, *WHOLE_JOB]


@pytest.mark.parametrize("next_offset", [3, 9], ids=["sound", "damaged"])
def test_job_leaves_no_file_open(tmp_path, next_offset):
    job = encode_job(job_in(tmp_path, next_offset=next_offset))
    index = TransactionIndex(tmp_path, 0, file_system=PosixFileSystem(), exists=False)
    index.begin()
    index.finish()
    index.close()
    before = set(Path("/dev/fd").iterdir())

    served(job, GO_ON if next_offset == 3 else b"")

    assert set(Path("/dev/fd").iterdir()) <= before


def test_broker_is_checked_once_per_megabyte():
    pace = ReadThrottle(1e300, is_orphaned=lambda: True)

    pace.has_read(MIB - 1)
    with pytest.raises(OrphanedError):
        pace.has_read(1)
