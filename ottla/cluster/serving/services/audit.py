"""The audit log of changes to ACLs, users, quotas and demotions: one event per change.

Permitted operations on topics, groups and settings are logged where they are authorized
(:mod:`ottla.cluster.serving.access.authorizer`).
"""

from typing import Final

from ottla.cluster.api.access import CALLER
from ottla.common.runtime.logging import Event, Severity, emit

CHANGED: Final = Event("access.changed", Severity.INFO)
"""A rule, user, quota or demotion was changed; ``change`` says how, and has no secret."""


def record_change(change: str) -> None:
    """Note what the caller has changed."""
    principal, host = CALLER.get()
    emit(CHANGED, principal=principal, client=host, change=change)
