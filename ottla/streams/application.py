"""Quix Streams' ``Application`` with different defaults; it accepts all the same arguments.

Quix Streams' defaults suit development: one replica per topic, results that may be duplicated, and
state in the current directory. These defaults suit production data.
"""

import os
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any, Final

from confluent_kafka import TopicPartition
from quixstreams import Application as QuixApplication
from quixstreams.exceptions import PartitionAssignmentError
from quixstreams.kafka import ConnectionConfig, Producer
from quixstreams.models import (
    BytesSerializer,
    JSONSerializer,
    SchemaRegistryClientConfig,
    Topic,
    TopicConfig,
    TopicManager,
)

from ottla.client.profile import load_profile
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.config.user_directories import default_data_directory
from ottla.common.postgresql.failures import EXCESS_MAX
from ottla.common.schemas.codec.json_values import write_json
from ottla.model.errors import OttlaError
from ottla.model.limits import BATCH_BYTES_MAX
from ottla.streams.checkpoints import Checkpointer
from ottla.streams.connection import RESPONSE_LIMIT, connection
from ottla.streams.dead_letters import DeadLetters
from ottla.streams.erasing import Erasing
from ottla.streams.frame import Frame, Window
from ottla.streams.instance import take_instance
from ottla.streams.local_state import LocalState
from ottla.streams.producer import CheckedProducer
from ottla.streams.purging import purging
from ottla.streams.replay import Replay
from ottla.streams.retrying_sink import RetryingSink
from ottla.streams.schemas import (
    CheckedJSONSerializer,
    DefaultSerializer,
    SchemaDeserializer,
    Schemas,
    SchemaSerializer,
)
from ottla.streams.topics import AdminOfEachThread, ClusterTopics, with_key_index
from ottla.streams.topology import Topology

DEFAULTS: Final[dict[str, Any]] = {
    "processing_guarantee": "exactly-once",
    # A new application begins with what is there.
    "auto_offset_reset": "earliest",
    # Readers see results when their transaction ends.
    "commit_interval": 1.0,
    # Where topics are joined, records wait for so long for more of them.
    "consumer_poll_timeout": 0.1,
}

CONSUMER_DEFAULTS: Final = {
    # The partitions of an instance that was killed go to others after this, not after 45 s.
    "session.timeout.ms": 10_000,
    "heartbeat.interval.ms": 1_000,
    **RESPONSE_LIMIT,
}

PRODUCER_DEFAULTS: Final = {
    # What an instance leaves open that never comes back holds readers up for so long.
    "transaction.timeout.ms": 20_000,
    # The topic decides how large a record may be; librdkafka would stop at 1 MB.
    "message.max.bytes": BATCH_BYTES_MAX,
}


class Application(QuixApplication):
    """One instance of an application; those with the same ``consumer_group`` share the work."""

    def __init__(
        self,
        broker_address: str | ConnectionConfig | None = None,
        *,
        consumer_group: str,
        profile: str | None = None,
        state_dir: str | Path | None = None,
        consumer_extra_config: dict[str, Any] | None = None,
        producer_extra_config: dict[str, Any] | None = None,
        schema_registry: str | SchemaRegistry | None = None,
        excess_failures_max: float = EXCESS_MAX,
        **settings: Any,
    ) -> None:
        """Take the arguments of Quix Streams' ``Application``.

        ``consumer_group`` names the application, its state and its internal topics. ``profile``
        says how to reach the brokers, and as whom; an address outranks its own.
        ``schema_registry`` is another registry than the cluster's. The application exits instead of
        writing dead letters if, in a run of records, ``excess_failures_max`` more have failed than
        have succeeded.
        """
        chosen = load_profile(profile) if broker_address is None else None
        if not isinstance(broker_address, ConnectionConfig):
            broker_address = connection(broker_address, profile)
        parent = state_dir or default_data_directory(os.environ) / "streams"
        self._instance = take_instance(Path(parent), consumer_group)
        super().__init__(
            broker_address,
            consumer_group=consumer_group,
            state_dir=self._instance.directory,
            consumer_extra_config={**CONSUMER_DEFAULTS, **(consumer_extra_config or {})},
            producer_extra_config={
                **PRODUCER_DEFAULTS,
                "transactional.id": f"{consumer_group}-{self._instance.id}",
                **(producer_extra_config or {}),
            },
            **{**DEFAULTS, **settings},
        )
        kafka = self.config.broker_address.as_librdkafka_dict()
        self._schemas = Schemas(schema_registry, chosen, kafka)
        self._json = CheckedJSONSerializer()
        self._replay = Replay()
        self._checkpointer: Checkpointer | None = None
        self._local_state = LocalState(self)
        self._erasing = Erasing(self, self._instance.directory, chosen, self._local_state)
        has_handler = settings.get("on_consumer_error") is not None
        self._letters = DeadLetters(self, excess_failures_max, takes_undecodable=not has_handler)
        self._topology = Topology(self, SchemaDeserializer(self._schemas), self._replay)
        if "partitioner" not in (producer_extra_config or {}):
            self._topology.contracts = self._schemas.contracts
        self._dataframe_registry.topology = self._topology  # where each Frame finds it

    @property
    def schema_registry(self) -> SchemaRegistryClientConfig:
        """The ``schema_registry_client_config`` for the serializers of Quix Streams."""
        return self._schemas.client_config()

    def topic(  # noqa: PLR0917 -- the signature of Quix Streams
        self,
        name: str,
        value_deserializer: Any = "schema",
        key_deserializer: Any = "bytes",
        value_serializer: Any = None,
        key_serializer: Any = None,
        config: TopicConfig | None = None,
        timestamp_extractor: Any = None,
        *,
        key_index: bool = False,
    ) -> Topic:
        """Define a topic. Serializers and deserializers may also be ``"schema"``.

        That deserializer decodes records with a schema, and reads others as JSON. That serializer
        encodes by the latest schema of the topic's subject. With ``key_index``, a new topic is
        compacted, and can be read by key. Without a serializer, the topic's schema applies if it
        has one; otherwise values are JSON, and keys are bytes.
        """
        reader = SchemaDeserializer(self._schemas)
        writers = {"schema": SchemaSerializer(self._schemas), "json": self._json}
        value_serializer = value_serializer or DefaultSerializer(self._schemas, self._json)
        key_serializer = key_serializer or DefaultSerializer(self._schemas, BytesSerializer())
        if key_index and key_serializer == "json":  # the bytes that a reader's dictionary becomes
            key_serializer = JSONSerializer(dumps=partial(write_json, is_key=True))
        return super().topic(
            name,
            *(
                reader if each == "schema" else each
                for each in (value_deserializer, key_deserializer)
            ),
            *(
                writers.get(each, each) if isinstance(each, str) else each
                for each in (value_serializer, key_serializer)
            ),
            with_key_index(config) if key_index else config,
            timestamp_extractor,
        )

    def get_producer(self, transactional: bool = False) -> Producer:  # noqa: FBT001, FBT002
        """Return a producer. Its ``flush``, ``with`` block or commit raises if records fail."""
        if transactional:
            return super().get_producer(transactional=True)
        return CheckedProducer(self.config.broker_address, self.config.producer_extra_config)

    def dataframe(self, topic: Topic | None = None, source: Any = None) -> Frame:
        """Return the stream of a topic's records, or of a source's."""
        if source is not None:
            topic = self.add_source(source, topic)
        if topic is None:
            raise ValueError("a dataframe has no input; specify a topic or a source")
        frame = Frame(
            topic,
            topic_manager=self._topic_manager,
            processing_context=self._processing_context,
            registry=self._dataframe_registry,
        )
        self._dataframe_registry.register_root(frame)
        return frame

    def final(self, window: Window) -> Frame:
        """Return one result per window; the same as ``window.final()``."""
        return window.final()

    def run(self, *arguments: Any, **settings: Any) -> list[dict[str, Any]]:
        """Process records until stopped."""
        for sink in (sinks := self._sink_manager.sinks):
            if isinstance(sink, RetryingSink):
                sink.set_neighbours(sinks)
                sink.set_dead_letters(self._letters)
        if self._state_manager.stores and self._checkpointer is None:
            self._checkpointer = Checkpointer(self, self._instance.directory, self._replay)
            self._replay.attach(self)
            self._dataframe_registry.register_periodic_task(
                lambda: self._local_state.clean_if_due(time.monotonic())
            )
        self._topic_manager.tighten_internal_topics()
        try:
            with (
                self._topology.running(),
                purging(self),
                self._erasing.running(),
                self._letters.running(),
            ):
                results: list[dict[str, Any]] = super().run(*arguments, **settings)
        except PartitionAssignmentError as error:
            if isinstance(error.__cause__, OttlaError):  # which has the reason and the remedy
                raise error.__cause__ from None
            raise
        return results

    def _assign_partitions(self, topic_partitions: list[TopicPartition]) -> None:
        if self._checkpointer is not None:
            with ExitStack() as on_failure:
                on_failure.callback(self.stop, fail=True)  # even if on_consumer_error continues
                self._local_state.discard_stale()
                self._checkpointer.prepare(topic_partitions)
                on_failure.pop_all()
        super()._assign_partitions(topic_partitions)

    def _on_assign(self, consumer: object, topic_partitions: list[TopicPartition]) -> None:
        super()._on_assign(consumer, topic_partitions)
        self._erasing.has_assignment = True

    def _revoke_state_partitions(self, topic_partitions: list[TopicPartition]) -> None:
        self._erasing.has_assignment = False
        super()._revoke_state_partitions(topic_partitions)

    def _get_topic_manager(self) -> TopicManager:
        self._topic_manager_factory = ClusterTopics
        manager = super()._get_topic_manager()
        manager._admin = AdminOfEachThread(manager._admin)
        return manager
