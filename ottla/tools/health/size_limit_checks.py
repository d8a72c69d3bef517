"""Checks of ``max.topic.bytes``, from what the leaders report."""

from collections.abc import Iterator

from ottla.client.admin.size_limits import TopicUsage, topic_usage
from ottla.common.config.topic_settings import MAX_TOPIC_BYTES
from ottla.model.administration import SizeLimitStatus
from ottla.tools.health.commands import about
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity


def check_size_limits(facts: Facts) -> Iterator[Finding]:
    """Find topics at or near their limit. A limit of 0 is a way to stop producers."""
    statuses: dict[str, dict[int, SizeLimitStatus]] = {}
    for answer in facts.answers.values():
        for directory in answer.broker.log_directories:
            for hosted in directory.partitions:
                if hosted.size_limit is not None and hosted.size_limit.share_bytes:
                    name, number = hosted.topic_partition
                    statuses.setdefault(name, {})[number] = hosted.size_limit
    for topic in facts.topics:
        usage = topic_usage(statuses.get(topic.name, {}), partitions=len(topic.partitions))
        if usage is not None and usage.is_nearly_full:
            yield _finding(facts, topic.name, usage)


def _finding(facts: Facts, topic: str, usage: TopicUsage) -> Finding:
    is_queue = any(queue.name == topic for queue in facts.queues)
    share_bytes = 2 * max(usage.fullest.used_bytes, usage.fullest.share_bytes)
    remedy = "Run more workers" if is_queue else "Delete records that are no longer needed"
    if _fits_on_disks(facts, topic, share_bytes):
        remedy += f", or raise {MAX_TOPIC_BYTES}, which deletes nothing."
        limit_bytes = share_bytes * usage.partitions
        command = about(topic, f"ottla topic alter NAME --max-size {limit_bytes}")
    else:
        remedy += f". The disks have too little free space to double {MAX_TOPIC_BYTES}."
        command = ""
    state = "is full, and rejects producers" if usage.is_full else "is nearly full"
    return Finding(
        severity=Severity.ERROR if usage.is_full else Severity.WARNING,
        check="size limit",
        problem=f"{'Queue' if is_queue else 'Topic'} {topic} {state}: {usage}.",
        remedy=remedy,
        command=command,
        queue=topic if is_queue else "",
        topics=(topic,),
    )


def _fits_on_disks(facts: Facts, topic: str, share_bytes: int) -> bool:
    """Whether all replicas could grow to ``share_bytes`` in half of their disks' free space."""
    for answer in facts.answers.values():
        for directory in answer.broker.log_directories:
            growth_bytes = sum(
                max(0, share_bytes - each.size_bytes)
                for each in directory.partitions
                if each.topic_partition.topic == topic
            )
            if growth_bytes and (
                directory.is_full or 0 <= directory.usable_bytes < 2 * growth_bytes
            ):
                return False
    return True
