"""Removes the errors of jobs from the records of ``__consumer_offsets``.

An error may quote its job, and the stored state does not say which key that job has. So an erasure
removes all errors that were stored before it. The coordinator then stores again those of other
partitions, and the leaders of the erased ones those whose jobs still exist
(:mod:`ottla.cluster.coordination.delivery.job_errors`). A restore knows beforehand which jobs
exist, and keeps their errors.
"""

from collections.abc import Callable
from itertools import accumulate, pairwise
from typing import Final
from uuid import UUID

from ottla.common.record.batch import RecordBatch
from ottla.common.record.editing import with_value
from ottla.common.record.keys import record_ends
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import record_bytes
from ottla.common.record.rewriting import with_records
from ottla.common.wire.group_records import read_record_value, write_record_value
from ottla.common.wire.share_records import ShareStateKey, ShareStateValue, read_share_key
from ottla.model.share_delivery import is_error

_KEY_PREFIX: Final = ShareStateKey.RECORD_TYPE.to_bytes(2)

type HasJobs = Callable[[UUID, int, range], bool]
"""Returns whether a partition of a topic is known to have all the jobs at some offsets."""


def value_without_errors(
    key: bytes | None, value: bytes | None, has_jobs: HasJobs | None = None
) -> bytes | None:
    """Return the value of a coordinator's record; the same object if it has no error."""
    if key is None or value is None or not key.startswith(_KEY_PREFIX):
        return value
    state = read_record_value(ShareStateValue, value)
    failed = [each for each in state.ranges if is_error(each.cause)]
    if failed and has_jobs is not None:
        place = read_share_key(key)
        assert isinstance(place, ShareStateKey)
        failed = [
            each
            for each in failed
            if not has_jobs(
                place.topic_id, place.partition, range(each.first_offset, each.end_offset)
            )
        ]
    for each in failed:
        each.cause = ""
    return write_record_value(state) if failed else value


def batch_without_errors(batch: RecordBatch, has_jobs: HasJobs | None) -> RecordBatch:
    """Return a coordinator's batch; the same object if it has no error."""
    content = record_bytes(batch)
    if _KEY_PREFIX not in content:
        return batch
    bounds = pairwise((0, *record_ends(batch.header, content)))
    kept = []
    for record, (start, end) in zip(iterate_records(batch), bounds, strict=True):
        value = value_without_errors(record.key, record.value, has_jobs)
        is_same = value is record.value
        kept.append(content[start:end] if is_same else with_value(content, start, value))
    if (joined := b"".join(kept)) == content:
        return batch
    parts = list(pairwise(accumulate(map(len, kept), initial=0)))
    return with_records(batch, joined, parts, horizon_ms=None)
