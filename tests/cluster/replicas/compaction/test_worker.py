"""The compacting process answers each job, and waits for the broker only after a new segment."""

from io import BytesIO
from pathlib import Path

import pytest

from ottla.cluster.replicas.compaction.messages import (
    GO_ON,
    NO_SPACE,
    DamageFound,
    GroupCompacted,
    JobFinished,
    JobPostponed,
    KeysRead,
    decode_report,
    encode_job,
)
from ottla.cluster.replicas.compaction.worker import (
    OrphanedError,
    ReadThrottle,
    serve,
)
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.limits import MIB
from ottla.storage.compaction.space import SegmentPlanned, WritePlanned
from ottla.storage.segment.transaction_index import TransactionIndex
from tests.cluster.compactions import job_in

WHOLE_JOB = [KeysRead, SegmentPlanned, WritePlanned, GroupCompacted, JobFinished]
SPACE = GO_ON * 2


def served(*lines):
    reports = BytesIO()
    serve(BytesIO(b"".join(lines)), reports, is_orphaned=lambda: False)
    return [type(decode_report(line)) for line in reports.getvalue().splitlines()]


def test_jobs_continue_once_their_new_segments_are_in_use(tmp_path):
    job = encode_job(job_in(tmp_path))

    assert served(job, SPACE, GO_ON, job, SPACE, GO_ON) == WHOLE_JOB * 2


def test_job_ends_if_its_new_segment_is_not_confirmed(tmp_path):
    assert served(encode_job(job_in(tmp_path)), SPACE) == WHOLE_JOB[:-1]


def test_unchanged_segment_needs_no_confirmation(tmp_path):
    job = encode_job(job_in(tmp_path, keys=(b"a", b"b", b"c")))

    assert served(job, GO_ON) == [KeysRead, SegmentPlanned, GroupCompacted, JobFinished]


def test_job_whose_write_is_rejected_is_postponed_and_leaves_no_file(tmp_path):
    job = encode_job(job_in(tmp_path))
    before = set(tmp_path.iterdir())

    assert served(job, GO_ON, NO_SPACE) == [*WHOLE_JOB[:3], JobPostponed]
    assert set(tmp_path.iterdir()) == before


def test_damage_ends_only_its_own_job(tmp_path):
    damaged, sound = job_in(tmp_path, next_offset=9), job_in(tmp_path)

    assert served(encode_job(damaged), encode_job(sound), GO_ON * 3) == [DamageFound, *WHOLE_JOB]


@pytest.mark.parametrize("next_offset", [3, 9], ids=["sound", "damaged"])
def test_job_leaves_no_file_open(tmp_path, next_offset):
    job = encode_job(job_in(tmp_path, next_offset=next_offset))
    index = TransactionIndex(tmp_path, 0, file_system=PosixFileSystem(), exists=False)
    index.begin()
    index.finish()
    index.close()
    before = set(Path("/dev/fd").iterdir())

    served(job, GO_ON * 3 if next_offset == 3 else b"")

    assert set(Path("/dev/fd").iterdir()) <= before


def test_broker_is_checked_once_per_megabyte():
    pace = ReadThrottle(1e300, is_orphaned=lambda: True)

    pace.has_read(MIB - 1)
    with pytest.raises(OrphanedError):
        pace.has_read(1)
