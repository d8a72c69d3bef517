"""What is selected, which settings are copied, and when a source no longer continues a copy."""

import random
import re
from uuid import uuid4

import pytest

from ottla.tools.mirror.origin import Origin, Stop, stop_at
from ottla.tools.mirror.settings import Selection, settings_of_copy
from ottla.tools.mirror.source import Bounds, SourceSetting

AFTER, BEFORE, DIFFERENCE = (
    f"message.timestamp.{each}.max.ms" for each in ("after", "before", "difference")
)
NO_LIMIT = str(2**63 - 1)


@pytest.mark.parametrize(
    ("copied_end", "epoch_end", "expected"),
    [
        (0, 0, None),
        (9, 30, None),
        (10, 30, None),
        (20, 20, None),
        (21, 20, Stop.DIVERGED),
        (31, 35, None),  # A new leader's high watermark is behind for a moment.
        (30, -1, None),
        (31, -1, Stop.DIVERGED),
    ],
)
def test_source_continues_a_copy_up_to_the_end_of_the_epoch(copied_end, epoch_end, expected):
    assert stop_at(copied_end, Bounds(10, 25, 30), epoch_end) is expected


def test_merged_origins_keep_the_highest_epochs_and_all_stops():
    empty = Origin(cluster_id="old", topic_id=uuid4())
    one = empty.with_findings({0: 3, 1: 1}, {1: Stop.RECREATED})
    other = empty.with_findings({1: 2, 3: 0}, {1: Stop.DIVERGED, 2: Stop.DIVERGED})

    merged = Origin.parse(one.merged(other).text)

    assert [merged.epoch_of(number) for number in range(5)] == [3, 2, -1, 0, -1]
    assert [merged.stop_of(number) for number in range(3)] == [None, Stop.RECREATED, Stop.DIVERGED]


@pytest.mark.parametrize(
    ("patterns", "expected"),
    [
        ([], ["orders", "orders.eu"]),
        ([".*"], ["orders", "orders.eu"]),
        (["orders"], ["orders"]),
        (["_schemas"], ["_schemas"]),
        ([".+", "[a-z_]*", "(?!x).*"], ["orders", "orders.eu"]),
        (["mm2-.*|orders"], ["orders", "mm2-status.a.internal"]),
        (["_.*"], ["_schemas", "__cluster_metadata"]),
    ],
)
def test_topics_of_the_sources_services_are_copied_only_on_request(patterns, expected):
    selection = Selection([re.compile(each) for each in patterns])
    names = ["orders", "orders.eu", "_schemas", "__cluster_metadata", "mm2-status.a.internal"]

    assert list(filter(selection.has_topic, [*names, "__consumer_offsets"])) == expected


@pytest.mark.parametrize("is_default", [True, False])
@pytest.mark.parametrize(
    ("values", "expected"),
    [
        pytest.param({DIFFERENCE: NO_LIMIT}, (NO_LIMIT, NO_LIMIT), id="2.8"),
        pytest.param({DIFFERENCE: "5"}, ("5", "5"), id="2.8 with a limit"),
        pytest.param({DIFFERENCE: "5", AFTER: "7", BEFORE: NO_LIMIT}, ("7", "5"), id="3.6"),
        pytest.param({AFTER: "3600000", BEFORE: NO_LIMIT}, ("3600000", NO_LIMIT), id="4.0"),
    ],
)
def test_copy_has_the_timestamp_limits_of_every_version(values, expected, is_default):
    settings = settings_of_copy(SourceSetting(*each, is_default) for each in values.items())

    assert (settings.copied[AFTER], settings.copied[BEFORE]) == expected
    assert settings.left_out == {}


def test_batch_size_that_ottla_cannot_accept_is_named():
    settings = settings_of_copy([SourceSetting("max.message.bytes", "2147483647", is_default=True)])

    (reason,) = settings.left_out.values()
    assert settings.copied["max.message.bytes"] in reason


def test_own_settings_and_defaults_for_retention_are_copied():
    settings = settings_of_copy(
        [
            SourceSetting("retention.ms", "1000", is_default=True),
            SourceSetting("segment.ms", "1000", is_default=True),
            SourceSetting("segment.bytes", "2000000", is_default=False),
            SourceSetting("deletion.protection", "true", is_default=False),
            SourceSetting("mirror.source", "kafka://older:9092", is_default=False),
            SourceSetting("min.insync.replicas", "3", is_default=False),
            SourceSetting("confluent.tier.enable", "true", is_default=False),
            SourceSetting("unheard.of", "1", is_default=False),
        ]
    )

    assert settings.copied == {
        "retention.ms": "1000",
        "segment.bytes": "2000000",
        AFTER: NO_LIMIT,
        BEFORE: NO_LIMIT,
    }
    assert settings.at_promotion == {"deletion.protection": "true"}
    assert list(settings.left_out) == [
        "min.insync.replicas=3",
        "confluent.tier.enable=true",
        "unheard.of=1",
    ]


def test_copy_is_continued_exactly_if_it_is_a_prefix_of_the_source():
    chance = random.Random(1)
    for _ in range(300):
        copied_end, written_end = sorted(chance.choices(range(6), k=2))
        kept_end = chance.randint(0, written_end)  # by the source's next leader
        end = kept_end + chance.randrange(4)
        start = chance.randint(0, end)

        stop = stop_at(copied_end, Bounds(start, end, end), epoch_end=kept_end)

        assert (stop is Stop.DIVERGED) == (copied_end > kept_end)
        assert (stop is None) == (copied_end <= kept_end)
