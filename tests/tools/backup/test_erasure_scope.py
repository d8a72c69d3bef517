"""An erasure selects no more in a backup than in its topic, and a restore in doubt stops."""

from uuid import UUID

import pytest

from ottla.common.config.lineage import Lineage, Source
from ottla.common.erasing.digests import digests_of
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, TopicReach
from ottla.model.replacing import replace
from ottla.storage.chunks.chunk import StoredFile
from ottla.tools.backup.erasure_scope import ErasureScope, Known
from ottla.tools.backup.manifest import Manifest, PartitionBackup, TopicBackup

OLD, NEW, LETTERS = (UUID(int=number) for number in range(1, 4))
COMPLETE, UNKNOWN = Lineage({}), Lineage({}, is_complete=False)
FROM_OLD = COMPLETE.of_restored(Source("shop", OLD, "web"), [6]).text()
"""The new topic has the first 6 of the 10 records in the backup, and 2 of its own."""

KEY = {"salt": bytes(16), "key_digests": digests_of([b"ann"], bytes(16))}
KEYS = {**KEY, "covers_namesakes": True}
TIMES = {"from_ms": 1, "covers_namesakes": True}
OFFSETS = {"has_offsets": True}
NONE = set()


def erasure(fields, *, start=0, end=8, epoch=0, unclean_epoch=0, **topic):
    offsets = PartitionReach(
        partition=0,
        leader_epoch=epoch,
        start_offset=start,
        end_offset=end,
        unclean_epoch=unclean_epoch,
    )
    reach = TopicReach(**{"topic_id": NEW, "name": "web", "partitions": (offsets,), **topic})
    return Erasure(erasure_id="e", topics=(reach,), **fields)


def meaning(erasure, *, lineage=COMPLETE, new_name=None, is_own=True, is_later=True):
    partitions = (PartitionBackup(start_offset=0, end_offset=10, leader_epoch=0),)
    topics = tuple(
        TopicBackup(name=name, topic_id=topic_id, is_compacted=False, partitions=partitions)
        for name, topic_id in (("web", OLD), ("dlq.web", LETTERS))
    )
    metadata = StoredFile(name="", size_bytes=0, crc32c=0)
    manifest = Manifest(
        number=1, cluster_id="shop", time_ms=0, ottla_version="", metadata=metadata, topics=topics
    )
    derived = [("dlq.web", ReachKind.DEAD_LETTERS)]
    scope = ErasureScope(manifest, {"web": lineage}, derived, {new_name: "web"})
    return scope.meaning_of(Known(erasure, is_own, is_later))


def offsets(erasure, topic_id=OLD):
    reaches = erasure.reaches(topic_id, 0) if erasure else ()
    return {n for _, each in reaches for n in range(each.start_offset, each.end_offset)}


def selected(erasure, **options):
    """Return the certain offsets, and those in doubt."""
    certain, doubtful, _ = meaning(erasure, **options)
    return offsets(certain), offsets(doubtful) - offsets(certain)


def upto(*bounds):
    return set(range(*bounds))


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        (KEYS, (upto(10), NONE)),
        (TIMES, (upto(6), upto(6, 10))),
        (OFFSETS, (upto(6), NONE)),
        ({**OFFSETS, **KEY}, (upto(6), NONE)),
        ({**OFFSETS, "from_ms": 1}, (upto(6), NONE)),
    ],
)
def test_range_in_a_restored_topic_selects_only_what_the_restore_had_kept(fields, expected):
    assert selected(erasure(fields, restore_source=FROM_OLD)) == expected


@pytest.mark.parametrize(
    ("fields", "expected"),
    [(KEYS, (upto(10), NONE)), (TIMES, (NONE, upto(10))), ({**OFFSETS, **KEY}, (NONE, NONE))],
)
def test_only_keys_mean_the_same_in_a_recreated_topic(fields, expected):
    assert selected(erasure(fields)) == expected


@pytest.mark.parametrize(
    ("source", "options"),
    [
        ("", {"lineage": UNKNOWN}),
        ("unknown", {}),
        ("", {"is_own": False}),
        (FROM_OLD.replace("shop", "another-cluster"), {}),
    ],
)
def test_offsets_are_in_doubt_if_a_restore_may_not_have_been_recorded(source, options):
    found = selected(erasure(OFFSETS, end=3, restore_source=source), **options)

    assert found == (NONE, upto(3))


@pytest.mark.parametrize(
    ("fields", "start", "expected"),
    [
        (KEY, 0, (upto(8), upto(8, 10))),
        (KEY, 2, (NONE, upto(2, 8))),
        ({"from_ms": 1}, 0, (NONE, upto(8))),
    ],
)
def test_erasure_of_0_8_0_is_never_certain_beyond_its_offsets(fields, start, expected):
    assert selected(erasure(fields, start=start), lineage=UNKNOWN) == expected


@pytest.mark.parametrize(
    ("fields", "source_exists", "new_name", "expected"),
    [
        (KEYS, True, None, (NONE, NONE)),
        (KEYS, True, "copy", (upto(10), NONE)),
        (OFFSETS, True, "copy", (upto(6), NONE)),
        (KEYS, False, None, (upto(10), NONE)),
        (OFFSETS, False, None, (NONE, upto(6))),
        (TIMES, False, None, (NONE, upto(6))),
    ],
)
def test_erasure_in_a_renamed_copy_spares_a_source_that_still_existed(
    fields, source_exists, new_name, expected
):
    erased = erasure(fields, name="copy", restore_source=FROM_OLD, source_exists=source_exists)

    assert selected(erased, new_name=new_name) == expected


def test_erasure_in_an_unrelated_topic_does_not_apply_to_one_restored_under_its_name():
    assert selected(erasure(KEYS, name="copy"), new_name="copy") == (NONE, NONE)


def test_erasure_of_another_cluster_spares_a_namesake_that_was_backed_up_after_it():
    assert selected(erasure(KEYS), is_own=False, is_later=False) == (NONE, NONE)


@pytest.mark.parametrize(("unclean_epoch", "is_own"), [(1, True), (0, False)])
def test_offsets_of_the_same_topic_are_in_doubt_if_they_may_have_been_reused(unclean_epoch, is_own):
    erased = erasure(OFFSETS, topic_id=OLD, end=3, epoch=1, unclean_epoch=unclean_epoch)

    assert selected(erased, is_own=is_own) == (NONE, upto(3))


def test_key_is_also_erased_from_offsets_that_an_unclean_election_has_truncated():
    assert selected(erasure(KEYS, topic_id=OLD, epoch=1, unclean_epoch=1)) == (upto(10), NONE)


def test_erasure_reaches_dead_letters_whose_topic_was_deleted_before_it():
    assert offsets(meaning(erasure(KEYS)).certain, LETTERS) == upto(10)


def test_erasure_is_unchanged_if_the_backup_has_the_topics_that_it_reaches():
    named = erasure(KEYS, topic_id=OLD, end=10)
    letters = replace(named.topics[0], topic_id=LETTERS, kind=ReachKind.DEAD_LETTERS)
    erased = replace(named, topics=(*named.topics, letters))

    assert meaning(erased).certain is erased
