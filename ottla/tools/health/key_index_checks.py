"""Checks of key indexes, from what each replica reports."""

from collections.abc import Iterator

from ottla.model.wording import named
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity, first_topics


def check_failures(facts: Facts) -> Iterator[Finding]:
    """Find indexes that cannot be built or written."""
    for broker_id, answer in sorted(facts.answers.items()):
        failures = {
            partition.topic_partition: partition.key_index.failure
            for directory in answer.broker.log_directories
            for partition in directory.partitions
            if partition.key_index is not None and partition.key_index.failure
        }
        if failures:
            reason = next(iter(failures.values()))
            action = "Free space on its disk" if "free space" in reason else "Remove the cause"
            yield Finding(
                severity=Severity.ERROR,
                check="key index",
                problem=f"Broker {broker_id} cannot build the key index of "
                f"{named(list(failures))}: {reason}.",
                remedy=f"{action}; the broker keeps retrying. Until then, reads by key and "
                "conditional appends may fail, and compaction waits.",
                topics=first_topics(name.topic for name in failures),
            )
