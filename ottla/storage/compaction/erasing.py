"""Applies erasures to one log, a segment at a time. Reads its files and changes none of them.

A segment is searched first, and is only written again if it has a match. Each batch keeps its
header, even without records. So replicas keep the same boundaries between batches, and offsets that
are not committed yet, or are in an open transaction, can be erased like any others.
"""

from contextlib import closing

from ottla.common.erasing.filter import Eraser
from ottla.storage.compaction.rewriter import CompactedGroup, SegmentRewriter
from ottla.storage.compaction.rules import SegmentToCompact
from ottla.storage.compaction.space import SpaceWithdrawnError


def has_match(segment: SegmentToCompact, eraser: Eraser, rewriter: SegmentRewriter) -> bool:
    """Return whether a segment has a record to erase; raises as :class:`SegmentRewriter`."""
    end_offset = eraser.end_offset
    with closing(rewriter.batches(segment)) as batches:
        for batch in batches:
            if batch.header.base_offset >= end_offset:
                break
            if eraser.apply(batch) is not batch:
                return True
    return False


def erase(segment: SegmentToCompact, eraser: Eraser, rewriter: SegmentRewriter) -> CompactedGroup:
    """Write what stays of a closed segment; raises as :class:`SegmentRewriter`."""
    if not has_match(segment, eraser, rewriter):
        return CompactedGroup(size_bytes=segment.size_bytes, is_new=False)
    if not rewriter.has_space([segment], segment.size_bytes, is_measured=False):
        kept = map(eraser.apply, rewriter.batches(segment))
        size_bytes = sum(batch.header.size_bytes for batch in kept)
        if not rewriter.has_space([segment], size_bytes, is_measured=True):
            raise SpaceWithdrawnError
    return rewriter.write([segment], eraser.apply, merges_gaps=False)
