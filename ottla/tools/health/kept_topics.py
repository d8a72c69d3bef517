"""Decides whether advice may delete records of a topic. In doubt, it may not."""

from typing import Final

from ottla.common.config.mirroring import is_mirrored
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.tools.health.archive_checks import archives_of
from ottla.tools.health.facts import Facts, number

ENDLESS_MS: Final = 365 * 86_400_000
"""A retention of a year or more is chosen to keep records, not to save space."""

CELERY_SEPARATOR: Final = "---"
"""In the names of the topics that the transport creates for its own use."""


def why_kept(facts: Facts, topic: str) -> str:
    """Return why a topic's records must not be expired, as a clause; empty if they may be."""
    settings = facts.topic_settings.get(topic, {})
    retention_ms = number(settings, "retention.ms")
    policy = settings.get("cleanup.policy", "")
    is_archived = settings.get("remote.storage.enable") == "true" or any(
        each.topic == topic for each in archives_of(facts)
    )
    reasons = {
        "it is internal": topic in INTERNAL_TOPICS,
        "its settings were not seen": retention_ms is None,
        "it holds jobs": any(topic in (each.name, *each.topics) for each in facts.queues),
        "it holds dead letters": any(topic == each.dead_letter_topic for each in facts.queues),
        "its records are read by key": settings.get("key.index") == "true",
        "it is compacted": "compact" in policy,
        "it is meant to keep its records": "delete" not in policy
        or not 0 <= (retention_ms or 0) < ENDLESS_MS,
        "that would delete records from the archive": is_archived,
        "it is being restored": settings.get("restore.incomplete") == "true",
        "it is a copy, with the retention of its source": is_mirrored(settings),
        "it holds Celery's messages or results": CELERY_SEPARATOR in topic,
        "not all of its groups and queues were seen": not facts.has_all_readers,
    }
    return next((reason for reason, holds in reasons.items() if holds), "")
