"""A lineage says which offsets two topics have in common, and never claims more than it knows."""

from uuid import UUID

import pytest

from ottla.common.config.lineage import SOURCES_MAX, Lineage, Source
from ottla.common.config.topic_settings import RESTORE_SOURCE, canonical_value

A, B, C = (Source("cluster", UUID(int=number), "web") for number in range(1, 4))
ORIGINAL = Lineage({})


def test_restored_topic_shares_the_offsets_below_the_ends_of_its_restore():
    restored = ORIGINAL.of_restored(A, [10, 4]).including(B, 3)

    assert restored.shared_ends(ORIGINAL.including(A, 2)) == [10, 4]


def test_topic_shares_no_more_with_an_earlier_source_than_each_restore_has_kept():
    twice = ORIGINAL.of_restored(A, [10, 4]).of_restored(B, [7, 9]).including(C, 2)

    assert twice.shared_ends(ORIGINAL.including(A, 2)) == [7, 4]


def test_topics_with_the_same_source_share_the_shorter_restore():
    first, second = ORIGINAL.of_restored(A, [10]), ORIGINAL.of_restored(A, [6])

    assert first.including(B, 1).shared_ends(second.including(C, 1)) == [6]


def test_same_topic_id_in_another_cluster_shares_nothing():
    other = ORIGINAL.including(A._replace(cluster_id="restored"), 1)

    assert ORIGINAL.of_restored(A, [10]).shared_ends(other) == []


def test_setting_is_read_as_it_was_written():
    lineage = ORIGINAL.of_restored(A, [10, 4]).of_restored(B, [7, 9])

    assert Lineage.parse(lineage.text()) == lineage


@pytest.mark.parametrize("text", ["unknown", "cluster/no-id/web:1", f"cluster/{A.topic_id}/web:"])
def test_malformed_word_is_an_unknown_source(text):
    assert Lineage.parse(text) == Lineage({}, is_complete=False)


@pytest.mark.parametrize(("sources", "partitions"), [(SOURCES_MAX + 1, 1), (1, 5_000)])
def test_sources_that_do_not_fit_become_unknown(sources, partitions):
    lineage = ORIGINAL
    for number in range(sources):
        lineage = lineage.of_restored(
            Source("cluster", UUID(int=number), "web"), [10**9] * partitions
        )

    stored = Lineage.parse(canonical_value(RESTORE_SOURCE.key, lineage.text()))

    assert (len(stored.ends), stored.is_complete) == (sources - 1, False)
