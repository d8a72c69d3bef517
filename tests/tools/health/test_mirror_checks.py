"""A copy that is not kept up to date is reported once, in the state of its worst partition."""

import pytest

from ottla.model.administration import HostedPartition
from ottla.model.ids import TopicPartition
from ottla.model.mirroring import MIRROR_BEHIND_MS, MIRROR_SILENT_MS, MirrorStatus
from ottla.tools.health.finding import Severity
from ottla.tools.health.mirror_checks import check_mirrors
from tests.tools.health.test_checks import GB
from tests.tools.health.test_disk_checks import answer, facts_of

HEALTHY = {
    "source": "kafka://old:9092",
    "source_end_offset": 9,
    "lag_offsets": 3,
    "behind_ms": MIRROR_BEHIND_MS - 1,
    "report_age_ms": MIRROR_SILENT_MS - 1,
    "problem": "",
}
BEHIND = {"behind_ms": MIRROR_BEHIND_MS}
STOPPED = {**BEHIND, "problem": "the source diverged"}
SILENT = {**STOPPED, "report_age_ms": MIRROR_SILENT_MS}


def findings(**topics):
    hosted = tuple(
        HostedPartition(
            topic_partition=TopicPartition(name, number),
            size_bytes=1,
            segments=1,
            log_start_offset=0,
            log_end_offset=6,
            durable_end_offset=6,
            high_watermark=6,
            mirror=MirrorStatus(**HEALTHY | changes),
        )
        for name, partitions in topics.items()
        for number, changes in enumerate(partitions)
    )
    return list(check_mirrors(facts_of(answer(free=500 * GB, partitions=hosted))))


def test_copy_that_keeps_up_is_not_reported():
    assert findings(web=[{}]) == []


@pytest.mark.parametrize(
    ("partitions", "severity", "words"),
    [
        ([{}, BEHIND], Severity.WARNING, "it is 6 offsets and "),
        ([BEHIND, STOPPED], Severity.ERROR, "does not copy partition 1: the source diverged"),
        ([STOPPED, SILENT], Severity.ERROR, "no mirror has reported for"),
    ],
)
def test_worst_partition_decides(partitions, severity, words):
    (finding,) = findings(web=partitions)

    assert finding.severity is severity
    assert words in finding.problem


def test_copies_in_the_same_state_share_a_finding():
    found = findings(a=[SILENT], b=[BEHIND], c=[SILENT])

    assert [each.topics for each in found] == [("a", "c"), ("b",)]
