"""A persistence module for the library ``eventsourcing``; see docs/keys.md.

    PERSISTENCE_MODULE=ottla.eventsourcing OTTLA_BOOTSTRAP=127.0.0.1:7092 python application.py

The library needs a total order of an application's events, and saves several aggregates and a
tracking record atomically. So an application has one partition, in which each aggregate is a key.
"""

from ottla.common.runtime.private_names import require_private_names
from ottla.eventsourcing.factory import OttlaFactory
from ottla.eventsourcing.recorders import (
    OttlaAggregateRecorder,
    OttlaApplicationRecorder,
    OttlaProcessRecorder,
    OttlaTrackingRecorder,
)

require_private_names("eventsourcing for ottla.eventsourcing")

__all__ = [
    "OttlaAggregateRecorder",
    "OttlaApplicationRecorder",
    "OttlaFactory",
    "OttlaProcessRecorder",
    "OttlaTrackingRecorder",
]
