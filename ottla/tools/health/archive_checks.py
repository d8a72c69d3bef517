"""Checks of the archive, from what the leaders of its partitions report."""

from collections.abc import Iterator

from ottla.client.admin.sizes import describe_uploads
from ottla.model.administration import ArchiveStatus
from ottla.model.ids import TopicPartition
from ottla.model.wording import counted, named
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity, first_topics


def archives_of(facts: Facts) -> dict[TopicPartition, ArchiveStatus]:
    """Return the status of each partition that is archived."""
    return {
        partition.topic_partition: partition.archive
        for answer in facts.answers.values()
        for directory in answer.broker.log_directories
        for partition in directory.partitions
        if partition.archive is not None
    }


def check_reads(facts: Facts) -> Iterator[Finding]:
    """Find archived objects whose last read or check failed."""
    failed = {name: each for name, each in sorted(archives_of(facts).items()) if each.read_error}
    if not failed:
        return
    first = next(iter(failed.values())).read_error
    problem = f"{first[0].upper()}{first[1:]}."
    if (count := sum(each.unreadable_objects for each in failed.values())) > 1:
        problem += f" In all, {counted(count, 'object')} of {named(list(failed))} failed."
    yield Finding(
        severity=Severity.ERROR,
        check="archive",
        problem=problem,
        remedy="Restore the access to the store, or repair the archive. Until then, consumers and "
        "queues stop at these offsets.",
        command="ottla archive repair",
        topics=first_topics(name.topic for name in failed),
    )


def check_uploads(facts: Facts) -> Iterator[Finding]:
    """Find partitions whose uploads fail or are slow."""
    archives = archives_of(facts)
    if problem := describe_uploads(archives):
        yield Finding(
            severity=Severity.WARNING,
            check="archive",
            problem=f"{problem[0].upper()}{problem[1:]}.",
            remedy="Check the store and the brokers' keys for it. Nothing is lost, but the disks "
            "fill up until the uploads succeed.",
            topics=first_topics(name.topic for name, each in archives.items() if each.is_behind),
        )


def check_deletions(facts: Facts) -> Iterator[Finding]:
    """Find brokers that do not delete expired objects, unless their uploads fail too."""
    archives = archives_of(facts).values()
    reasons = [each.deletion_error for each in archives if each.deletion_error]
    if reasons and not any(each.upload_error for each in archives):
        yield Finding(
            severity=Severity.WARNING,
            check="archive",
            problem=f"Deleted records stay in the archive's store: {reasons[0]}.",
            remedy="Remove that cause; the brokers then catch up.",
        )


def check_description(facts: Facts) -> Iterator[Finding]:
    """Find a broker that cannot update the description, which a restore from the archive uses."""
    for broker_id, answer in sorted(facts.answers.items()):
        if reason := answer.broker.archive_description_error:
            yield Finding(
                severity=Severity.WARNING,
                check="archive",
                problem=f"Broker {broker_id} cannot update the archive's description: {reason}.",
                remedy="Check the store and the brokers' keys for it. Until the update succeeds, a "
                "restore from the archive can bring back deleted records, and miss new topics and "
                "schemas.",
            )
            return


def check_store(facts: Facts) -> Iterator[Finding]:
    """Find topics that enable the archive, but whose leaders do not archive them."""
    archived = {name.topic for name in archives_of(facts)}
    topics = [
        topic.name
        for topic in facts.topics
        if (settings := facts.topic_settings.get(topic.name, {})).get("remote.storage.enable")
        == "true"
        and settings.get("remote.log.copy.disable") != "true"
        and "compact" not in settings.get("cleanup.policy", "")
        and not topic.is_internal
        and topic.name not in archived
        and all(each.leader in facts.answers for each in topic.partitions)
    ]
    if topics:
        yield Finding(
            severity=Severity.WARNING,
            check="archive",
            problem=f"remote.storage.enable has no effect on {named(topics)}, whose records all "
            "stay on the disks.",
            remedy="Set archive.location on all brokers, and restart them.",
            topics=first_topics(topics),
        )
