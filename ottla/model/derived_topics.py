"""Recognises the topics whose records Ottla derives from others, and marks with origins."""

from typing import Final

GRPC_SERVERS: Final = "ottla.grpc.servers"
"""The read-only setting by which Kafka's clients see the gRPC addresses in such a topic."""

_STATE_PREFIXES: Final = ("changelog__", "repartition__")
_SET_ASIDE_PREFIXES: Final = ("late__", "unmatched__")
_CELERY_SUFFIXES: Final = ("celery---events", "celery---replies", "celery---results")


def is_derived(name: str) -> bool:
    """Return whether the records of a topic may have origins."""
    is_of_application = name.startswith(_STATE_PREFIXES + _SET_ASIDE_PREFIXES)
    return is_of_application or has_results(name) or name.endswith(_CELERY_SUFFIXES)


def has_results(name: str) -> bool:
    """Return whether a topic has the results of Celery's or Django's tasks, under any prefix."""
    return name.endswith("---states")


def has_internal_keys(name: str) -> bool:
    """Return whether a stream application chooses the topic's keys, which no user can name."""
    return name.startswith(_STATE_PREFIXES)
