"""Decides what is open in a contract, and has the controller store it as settings of the topic.

The controller stores only settings that the topic lacks, so the first of two brokers wins. Writers
do not depend on it: while nothing can be stored, this broker keeps its result for a short time,
and then examines the topic again.
"""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.replicas.partitions.settings import SettingsOf
from ottla.cluster.serving.contracts.sampling import Sample, Sampler
from ottla.common.config.contracts import contract_of
from ottla.common.config.topic_settings import KEY_HASH, KEY_SCHEMA_ID
from ottla.common.record.key_evidence import form_of, hash_of
from ottla.common.runtime.cache import Cache
from ottla.common.runtime.clock import Clock
from ottla.common.schemas.codec.framing import frame_of, key_form
from ottla.controller.requests import AlterTopicConfigs, ConfigChanges
from ottla.model.administration import ConfigChange
from ottla.model.contract import MURMUR2, OTHER_HASH, Contract, NewKey
from ottla.model.errors import LeaderNotAvailableError, OttlaError
from ottla.model.ids import TopicId
from ottla.model.image import TopicImage
from ottla.model.metadata_levels import CONTRACTS
from ottla.model.topic_names import INTERNAL_TOPICS

STORE_TIMEOUT_MS: Final = 1_000
"""How long a writer waits for the controller."""

UNSTORED_MS: Final = 30_000
UNSTORED_TOPICS_MAX: Final = 10_000
"""For how long, and for how many topics, a result is used that could not be stored."""

SAMPLES_AT_ONCE: Final = 8
RETRY_INTERVAL_MS: Final = 100


class _Unstored(NamedTuple):
    settings: Mapping[str, str]
    until_ms: int


class Contracts:
    """One for a broker. It checks no rights."""

    def __init__(
        self,
        metadata: MetadataCache,
        controller: ControllerClient,
        sampler: Sampler,
        settings_of: SettingsOf,
        clock: Clock,
    ) -> None:
        self._metadata = metadata
        self._controller = controller
        self._sampler = sampler
        self._settings_of = settings_of
        self._clock = clock
        self._unstored: Cache[TopicId, _Unstored] = Cache(UNSTORED_TOPICS_MAX)
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._samples = asyncio.Semaphore(SAMPLES_AT_ONCE)

    def known(self, name: str) -> Contract:
        """Return what is decided so far."""
        image = self._metadata.image
        topic = image.topics.get(name)
        return contract_of(image, name, {} if topic is None else self._unstored_of(topic))

    async def decided(self, name: str, new_key: NewKey | None, deadline: Deadline) -> Contract:
        """Return a contract, after the topic's keys or else ``new_key`` have decided what is open.

        Raises :exc:`LeaderNotAvailableError` for a ``new_key`` if no partition is readable in time.
        """
        while self._open_topic(name, new_key) is not None:
            async with self._turns.setdefault(name, asyncio.Lock()):
                topic = self._open_topic(name, new_key)
                if topic is None or (deadline.left_ms and await self._learn(topic, new_key)):
                    break
            if new_key is None:
                break
            if deadline.left_ms < RETRY_INTERVAL_MS:
                raise LeaderNotAvailableError(
                    f"the keys of topic {name!r} cannot be placed, because none of its partitions "
                    "is available; nothing was written, so retry"
                )
            await asyncio.sleep(RETRY_INTERVAL_MS / 1000)
        return self.known(name)

    def _open_topic(self, name: str, new_key: NewKey | None) -> TopicImage | None:
        is_open = self.known(name).is_open(is_hashed=new_key is None or new_key.is_hashed)
        is_open = is_open and name not in INTERNAL_TOPICS
        return self._metadata.image.topics.get(name) if is_open else None

    def _unstored_of(self, topic: TopicImage) -> Mapping[str, str]:
        unstored = self._unstored.get(topic.topic_id)
        return unstored.settings if unstored and self._clock.now_ms() < unstored.until_ms else {}

    async def _learn(self, topic: TopicImage, new_key: NewKey | None) -> bool:
        """Return whether any partition could be read."""
        async with self._samples:
            sample = await self._sampler.sample(topic)
        image = self._metadata.image
        settings, present = self._settings_of(topic.configs, image), self.known(topic.name)
        if not sample.examined_count and not settings.restricts_writers:
            return False
        can_store = image.metadata_level >= CONTRACTS
        # Until key.hash can be set, there would be no remedy for the writers that are rejected.
        learned = _shown(sample, topic, new_key, is_compacted=settings.is_compacted and can_store)
        if present.key_hash is not None:
            learned.pop(KEY_HASH.key, None)
        is_certain = bool(sample.records) or sample.examined_count == len(topic.partitions)
        stored = {key: value for key, value in learned.items() if value != OTHER_HASH}
        if stored and can_store and is_certain and not settings.restricts_writers:
            await self._store(topic, stored)
        now = self._metadata.image.topics.get(topic.name, topic)
        learned = {**learned, **self._unstored_of(topic)}
        if unstored := {key: value for key, value in learned.items() if key not in now.configs}:
            until_ms = self._clock.now_ms() + UNSTORED_MS
            self._unstored.put(topic.topic_id, _Unstored(unstored, until_ms))
        return now.topic_id == topic.topic_id

    async def _store(self, topic: TopicImage, settings: Mapping[str, str]) -> None:
        changes = tuple(ConfigChange(key, value) for key, value in settings.items())
        wanted = ConfigChanges(name=topic.name, changes=changes, learned_from=topic.topic_id)
        with suppress(OttlaError):
            await self._controller.submit(
                AlterTopicConfigs(topics=(wanted,)), timeout_ms=STORE_TIMEOUT_MS
            )


def _shown(
    sample: Sample, topic: TopicImage, new_key: NewKey | None, *, is_compacted: bool
) -> dict[str, str]:
    """Return the settings that the sample shows, or else the new key."""
    placed = ((record.key or b"", number) for number, record in sample.records)
    key_hash = hash_of(placed, len(topic.partitions), is_compacted=is_compacted)
    form = form_of(
        key_form(record.key or b"")
        for _, record in sample.records
        if not frame_of(b"", record.headers, "key")  # A header has the key's schema id.
    )
    if new_key is not None:
        key_hash = key_hash or (MURMUR2 if new_key.is_hashed else None)
        form = new_key.form if form is None else form
    shown = {KEY_HASH.key: key_hash, KEY_SCHEMA_ID.key: form}
    return {key: str(value) for key, value in shown.items() if value is not None}
