"""Encodes what a user has typed into a form by the schemas of its topic."""

from ottla.client.admin.contracts import contract_calls
from ottla.client.schemas.topic_schemas import TopicSchemas
from ottla.common.schemas.codec.framing import Part, prefix_of
from ottla.model.errors import InvalidRequestError
from ottla.tools.console.page import Page


async def encoded_for(page: Page, topic: str, part: Part, text: bytes | None) -> bytes | None:
    """Return a key or a value as it is stored: unchanged, unless the topic has a schema for it."""
    if text is None:
        return None
    viewer, is_external = await page.viewer(), bool(await page.clients.other_registry_url())
    calls = contract_calls(viewer.admin)
    schemas = TopicSchemas(calls, lambda: viewer.registry, is_external=is_external)
    if (schema := await schemas.implied(topic, part)) is None:
        return text
    found = await page.clients.worker.encode(schema.resolved, text, is_key=part == "key")
    if found.body is None:
        raise InvalidRequestError(
            f"the {part} does not match {schema.title}: {found.problem}; correct it, or produce "
            "the text unchanged on the topic's page"
        )
    return prefix_of(schema.id) + found.body
