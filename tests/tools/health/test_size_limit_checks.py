"""A topic near its size limit is reported, and a higher limit is advised only if it fits."""

import pytest

from ottla.model.administration import HostedPartition, SizeLimitStatus
from ottla.tools.health.finding import Severity
from ottla.tools.health.size_limit_checks import check_size_limits
from tests.tools.health.test_checks import GB
from tests.tools.health.test_disk_checks import WEB, answer, facts_of


def findings(used, *, limit=10 * GB, free=500 * GB):
    status = SizeLimitStatus(used_bytes=used, share_bytes=limit, topic_limit_bytes=limit)
    hosted = HostedPartition(
        topic_partition=WEB,
        size_bytes=used,
        segments=1,
        log_start_offset=0,
        log_end_offset=1,
        durable_end_offset=1,
        high_watermark=1,
        size_limit=status,
    )
    return list(check_size_limits(facts_of(answer(free=free, partitions=(hosted,)))))


@pytest.mark.parametrize(
    ("used", "severities"),
    [(8 * GB - 1, []), (8 * GB, [Severity.WARNING]), (10 * GB, [Severity.ERROR])],
)
def test_severity_depends_on_the_used_part_of_the_limit(used, severities):
    assert [each.severity for each in findings(used)] == severities


def test_advised_limit_is_twice_the_size_of_a_topic_beyond_its_limit():
    (finding,) = findings(30 * GB)

    assert finding.command == f"ottla topic alter web --max-size {60 * GB}"


def test_higher_limit_is_not_advised_if_the_topic_could_then_fill_a_disk():
    (finding,) = findings(10 * GB, free=15 * GB)

    assert not finding.command
    assert "too little free space" in finding.remedy


def test_limit_of_zero_is_intended():
    assert findings(GB, limit=0) == []
