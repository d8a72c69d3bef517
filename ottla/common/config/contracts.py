"""Derives a topic's contract from its settings and its subjects."""

from collections.abc import Mapping

from ottla.common.config.topic_setting import split_list
from ottla.common.config.topic_settings import (
    KEY_HASH,
    KEY_SCHEMA_ID,
    SCHEMA_ID_REQUIRED,
    has_key_index,
)
from ottla.model.contract import MURMUR2, NO_SCHEMA, Contract
from ottla.model.image import ClusterImage
from ottla.model.registry import LATEST, Registry


def contract_of(image: ClusterImage, name: str, learned: Mapping[str, str] = {}) -> Contract:
    """Return the contract of a topic, which need not exist; ``learned`` is not stored yet."""
    topic, registry = image.topics.get(name), image.registry
    configs = {} if topic is None else {**learned, **topic.configs} if learned else topic.configs
    has_no_choice = topic is not None and (len(topic.partitions) == 1 or has_key_index(configs))
    form = int(configs.get(KEY_SCHEMA_ID.key, KEY_SCHEMA_ID.default))
    key_schema_id = latest = _latest_id(registry, f"{name}-key")
    if form == NO_SCHEMA and "key" in split_list(configs.get(SCHEMA_ID_REQUIRED.key, "")):
        form = latest  # The topic no longer accepts its earlier keys.
    if form >= NO_SCHEMA:
        # Binary keys can seem to begin with an id, and another registry has its own ids.
        key_schema_id = form if latest or form in registry.schemas else NO_SCHEMA
    return Contract(
        key_hash=MURMUR2 if has_no_choice else configs.get(KEY_HASH.key),
        key_form=form if form >= NO_SCHEMA else None,
        key_schema_id=key_schema_id,
        value_schema_id=_latest_id(registry, f"{name}-value"),
    )


def _latest_id(registry: Registry, subject: str) -> int:
    latest = registry.subject(subject).find(LATEST)
    return NO_SCHEMA if latest is None else latest.schema_id
