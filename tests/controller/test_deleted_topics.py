"""The metadata records exactly the latest deletions of topics, and snapshots from level 6 on."""

from random import Random
from uuid import UUID

import pytest

from ottla.controller.export import exported_snapshot
from ottla.controller.recent_responses import RecentResponses
from ottla.controller.records import feature_level, topic_created, topic_deleted
from ottla.controller.snapshot import decode_snapshot, encode_snapshot
from ottla.controller.state import MetadataState, replay
from ottla.model.deleted_topics import DELETED_TOPICS_MAX, DeletedTopics
from ottla.model.image import ClusterImage
from ottla.model.metadata_levels import DELETED_TOPICS, METADATA_FEATURE

EMPTY = MetadataState(image=ClusterImage(cluster_id=""))
WEB = UUID(int=7)


def after(state, *records):
    return replay(state, records, metadata_offset=state.image.metadata_offset + 1)


def at_level(level, state=EMPTY):
    return after(state, feature_level(METADATA_FEATURE, level))


def with_deletion(level):
    return after(at_level(level), topic_created("web", WEB), topic_deleted(WEB))


def restored(state):
    return decode_snapshot(encode_snapshot(state, RecentResponses()), empty=EMPTY).state


@pytest.mark.parametrize("seed", range(5))
def test_just_the_deleted_topics_are_recorded_through_snapshots(seed):
    random, state, existing, deleted = Random(seed), at_level(DELETED_TOPICS), [], []
    for number in range(40):
        if existing and random.random() < 0.4:
            deleted.append(existing.pop(random.randrange(len(existing))))
            state = after(state, topic_deleted(deleted[-1]))
        else:
            existing.append(UUID(int=random.getrandbits(128)))
            state = after(state, topic_created(f"topic{number}", existing[-1]))
        state = restored(state) if random.random() < 0.2 else state

        assert [t for t in (*deleted, *existing) if t in state.image.deleted_topics] == deleted


def test_deletion_below_the_level_is_known_but_never_stored():
    state = with_deletion(DELETED_TOPICS - 1)

    assert WEB in state.image.deleted_topics
    assert WEB not in restored(state).image.deleted_topics
    assert WEB not in at_level(DELETED_TOPICS, state).image.deleted_topics


def test_backup_has_no_deleted_topics():
    snapshot = exported_snapshot(with_deletion(DELETED_TOPICS), DELETED_TOPICS)

    assert WEB.bytes not in snapshot


def test_oldest_deletion_is_forgotten_first():
    full = DeletedTopics(WEB.bytes + b"\1" * 16 * (DELETED_TOPICS_MAX - 2)).with_added(UUID(int=8))

    later = full.with_added(UUID(int=9))

    assert (WEB in full, WEB in later, UUID(int=8) in later) == (True, False, True)


def test_bytes_across_two_ids_are_not_an_id():
    across = DeletedTopics(b"\1" * 8 + WEB.bytes + b"\1" * 8)

    assert (WEB in across, WEB in across.with_added(WEB)) == (False, True)
