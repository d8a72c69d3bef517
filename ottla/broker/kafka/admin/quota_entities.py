"""Quota entities in Kafka's requests: pairs of a type and a name, where null is the default."""

from collections.abc import Iterable, Iterator
from typing import Final

from ottla.model.errors import InvalidRequestError
from ottla.model.image import DEFAULT_ENTITY, QuotaEntity

USER: Final = "user"
CLIENT_ID: Final = "client-id"
IP: Final = "ip"
TOPIC_PREFIX: Final = "topic-prefix"
"""Kafka has no such quotas."""

KINDS: Final = (USER, CLIENT_ID, IP, TOPIC_PREFIX)
"""In the order of an entity's names."""


def entity_of(pairs: Iterable[tuple[str, str | None]]) -> QuotaEntity:
    """Return the entity; :exc:`InvalidRequestError` if there is none that can have quotas."""
    names: dict[str, str] = {}
    for kind, name in pairs:
        if kind not in KINDS:
            raise InvalidRequestError(
                f"{kind[:100]!r} cannot have quotas; specify one of {', '.join(KINDS)}"
            )
        if kind in names:
            raise InvalidRequestError(f"the entity has {kind} twice; specify it once")
        if name == DEFAULT_ENTITY:
            raise InvalidRequestError(
                f"the {kind} is empty; specify a name, or null for the default"
            )
        names[kind] = DEFAULT_ENTITY if name is None else name
    return QuotaEntity(*map(names.get, KINDS))


def pairs_of(entity: QuotaEntity) -> Iterator[tuple[str, str | None]]:
    """Yield the pairs that name ``entity``."""
    for kind, name in zip(KINDS, entity, strict=True):
        if name is not None:
            yield kind, None if name == DEFAULT_ENTITY else name
