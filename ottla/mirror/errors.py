"""Failures of a mirror. They are never sent to a client, so they have no code."""

from __future__ import annotations

from ottla.model.errors import OttlaError


class MirrorError(OttlaError):
    """A topic cannot be copied or promoted."""


class SourceUnavailableError(MirrorError):
    """A broker of the source cannot be reached, or does not respond."""

    retriable = True
