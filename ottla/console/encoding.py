"""Encodes what a user has typed into a form by the schemas of its topic."""

from __future__ import annotations

from contextlib import nullcontext

from ottla.client.admin.key_sample import has_schema
from ottla.console.page import Page
from ottla.model.errors import InvalidRequestError
from ottla.schemas.codec.framing import Part, prefix_of


async def encoded_for(page: Page, topic: str, part: Part, text: bytes | None) -> bytes | None:
    """Return a key or a value as it is stored: unchanged, unless the topic has a subject for it."""
    if text is None:
        return None
    registry, subject = (await page.viewer()).registry, f"{topic}-{part}"
    if not await has_schema(registry, topic, part, nullcontext(await page.admin())):
        return text
    latest = await registry.version(subject)
    schema = await registry.resolved(latest.id)
    found = await page.clients.worker.encode(schema, text, is_key=part == "key")
    if found.body is None:
        raise InvalidRequestError(
            f"the {part} does not match version {latest.version} of subject {subject!r}: "
            f"{found.problem}; correct it, or choose to send the text unchanged"
        )
    return prefix_of(latest.id) + found.body
