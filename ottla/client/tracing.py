"""Gives a client its spans if the process traces, and imports nothing for them otherwise."""

from typing import TYPE_CHECKING

from ottla.common.tracing.switch import find_tracer

if TYPE_CHECKING:
    from ottla.client.spans import ClientSpans


def client_spans(client_id: str, group_id: str | None = None) -> ClientSpans | None:
    """Return what makes the spans of a client; ``None``: tracing is off."""
    tracer = find_tracer()
    if tracer is None:
        return None
    from ottla.client.spans import ClientSpans  # noqa: PLC0415 -- see the module

    return ClientSpans(tracer, client_id, group_id)
