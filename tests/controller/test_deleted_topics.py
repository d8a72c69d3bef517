"""The metadata records exactly the latest deletions of topics, and snapshots from level 6 on."""

from random import Random
from uuid import UUID

import pytest

from ottla.controller.recent_responses import RecentResponses
from ottla.controller.records import topic_created, topic_deleted
from ottla.controller.snapshot import decode_snapshot, encode_snapshot, exported_snapshot
from ottla.controller.state import MetadataState, replay
from ottla.model.deleted_topics import DELETED_TOPICS_MAX, DeletedTopics
from ottla.model.image import ClusterImage
from ottla.model.metadata_levels import LATEST_LEVEL

EMPTY = MetadataState(image=ClusterImage(cluster_id=""))
WEB = UUID(int=7)


def after(state, *records):
    return replay(state, records, metadata_offset=state.image.metadata_offset + 1)


def with_deletion():
    return after(EMPTY, topic_created("web", WEB), topic_deleted(WEB))


def restored(state):
    return decode_snapshot(encode_snapshot(state, RecentResponses()), empty=EMPTY).state


@pytest.mark.parametrize("seed", range(5))
def test_just_the_deleted_topics_are_recorded_through_snapshots(seed):
    random, state, existing, deleted = Random(seed), EMPTY, [], []
    for number in range(40):
        if existing and random.random() < 0.4:
            deleted.append(existing.pop(random.randrange(len(existing))))
            state = after(state, topic_deleted(deleted[-1]))
        else:
            existing.append(UUID(int=random.getrandbits(128)))
            state = after(state, topic_created(f"topic{number}", existing[-1]))
        state = restored(state) if random.random() < 0.2 else state

        assert [t for t in (*deleted, *existing) if t in state.image.deleted_topics] == deleted


def test_backup_has_no_deleted_topics():
    snapshot = exported_snapshot(with_deletion(), LATEST_LEVEL)

    assert WEB.bytes not in snapshot


def test_oldest_deletion_is_forgotten_first():
    full = DeletedTopics(WEB.bytes + b"\1" * 16 * (DELETED_TOPICS_MAX - 2)).with_added(UUID(int=8))

    later = full.with_added(UUID(int=9))

    assert (WEB in full, WEB in later, UUID(int=8) in later) == (True, False, True)


def test_bytes_across_two_ids_are_not_an_id():
    across = DeletedTopics(b"\1" * 8 + WEB.bytes + b"\1" * 8)

    assert (WEB in across, WEB in across.with_added(WEB)) == (False, True)
