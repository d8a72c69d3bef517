"""Checks of mirrors, from what the leaders of their copies report."""

from collections.abc import Iterator
from typing import Final

from ottla.client.admin.copies import CopyHealth, MirrorState, copy_health
from ottla.model.mirroring import MirrorStatus
from ottla.model.wording import counted
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity, first_topics

_REMEDIES: Final = {
    MirrorState.SILENT: "Start the mirror again before the source expires records that are not "
    "copied, or promote the copy.",
    MirrorState.STOPPED: "Remove that cause. Until then, consumers of the copy get no new records.",
    MirrorState.BEHIND: "During the first copying, wait. If the lag grows, divide the topics among "
    "several mirrors, or raise the quotas that limit this one. If a transaction hangs at the "
    "source, end it, because nothing after its start is copied.",
}


def check_mirrors(facts: Facts) -> Iterator[Finding]:
    """Find copies that are not kept up to date; one finding for each source and state."""
    statuses: dict[str, dict[int, MirrorStatus]] = {}
    for answer in facts.answers.values():
        for directory in answer.broker.log_directories:
            for hosted in directory.partitions:
                if hosted.mirror is not None:
                    name, number = hosted.topic_partition
                    statuses.setdefault(name, {})[number] = hosted.mirror
    alike: dict[tuple[str, MirrorState], dict[str, CopyHealth]] = {}
    for name, its in sorted(statuses.items()):
        if (health := copy_health(its)) and health.state in _REMEDIES:
            alike.setdefault((health.source, health.state), {})[name] = health
    for (source, state), copies in alike.items():
        name, health = next(iter(copies.items()))
        others = len(copies) - 1
        yield Finding(
            severity=Severity.ERROR if state.is_failure else Severity.WARNING,
            check="mirror",
            problem=f"Topic {name} is a copy from {source}, and {health.detail}."
            + (f" This also affects {counted(others, 'other topic')}." if others else ""),
            remedy=_REMEDIES[state],
            topics=first_topics(copies),
        )
