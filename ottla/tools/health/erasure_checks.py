"""Checks that erasures are completed."""

from collections.abc import Iterator
from typing import Final

from ottla.client.admin.erasures import describe_holders
from ottla.model.erasure_requests import ErasureStatus, HolderKind
from ottla.model.wording import counted, duration
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity, first_topics

STUCK_MS: Final = 3_600_000
"""Several times what the archive needs to delete replaced objects."""

RECENT_MS: Final = 30 * 24 * 3_600_000
"""A broker that is down confirms no erasure, however old. That matters only for recent ones."""


def check_stuck(facts: Facts) -> Iterator[Finding]:
    """Find erasures that are not done an hour after their request."""
    stuck = [each for each in facts.erasures if _is_stuck(each, facts.now_ms)]
    if not stuck:
        return
    newest = stuck[-1]
    others = f", like {counted(len(stuck) - 1, 'older one')}" if len(stuck) > 1 else ""
    yield Finding(
        severity=Severity.WARNING,
        check="erasures",
        problem=f"Erasure {newest.erasure_id} is not confirmed "
        f"{duration(facts.now_ms - newest.requested_at_ms)} after its request{others}. It waits "
        f"for {describe_holders(newest.holders)[0]}.",
        remedy="Start the brokers, loaders and applications that are down. Unregister brokers that "
        "will not return, and wipe their disks. The status shows what else it waits for.",
        command=f"ottla erase status {newest.erasure_id}",
        topics=first_topics(topic.name for topic in newest.topics),
    )


def _is_stuck(status: ErasureStatus, now_ms: int) -> bool:
    age_ms = now_ms - status.requested_at_ms
    return age_ms > STUCK_MS and any(
        age_ms < RECENT_MS or holder.kind is not HolderKind.UNAVAILABLE_BROKER
        for holder in status.holders
    )
