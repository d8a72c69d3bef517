"""What the parts of the delivery service share."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import Executor

from msgspec import Struct, field

from ottla.cluster.api.forwarding import Forwarder
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import OffsetsService
from ottla.cluster.api.share_state import ShareStateStore
from ottla.cluster.coordination.delivery.windows import WindowCache
from ottla.cluster.replicas.partitions.readers import Readers
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.reads.reading import ConsumerReader
from ottla.common.config.brokers.share_settings import ShareSettings
from ottla.common.runtime.clock import BrokerClock
from ottla.coordinator.delivery.machine import DeliveryMachine
from ottla.model.errors import OttlaError


class DeliveryContext(Struct, frozen=True, kw_only=True):
    """One for a broker."""

    settings: ShareSettings
    """The broker's, which a group may override."""
    metadata: MetadataCache
    partitions: ReplicaManager
    holds_lease: Callable[[], bool]
    """Returns whether this broker holds its lease.

    See :mod:`ottla.cluster.quorum.controller.lease`.
    """
    reads: Readers
    reader: ConsumerReader
    offsets: OffsetsService
    windows: WindowCache
    threads: Executor
    store: ShareStateStore
    forwarder: Forwarder
    clock: BrokerClock
    confirmed: Callable[[str], int] | None = None
    """Returns a setting that peers must confirm, which replaces that of :attr:`settings`."""
    copy_refusal: Callable[[Mapping[str, str], str, str], OttlaError | None] | None = None
    """Returns why a group may not write dead letters for a topic; the field is ``None`` without
    ACLs. See :func:`ottla.cluster.serving.access.dead_letters.copy_refusal`."""
    create_dead_letter_topic: Callable[[str], Awaitable[None]] | None = None
    """Creates a topic that is missing, if the broker's settings say so."""
    dead_letter_retries: dict[asyncio.Event, None] = field(default_factory=dict)
    """One for each partition that is writing dead letters; set to end its pause after a failure."""
    unfinished_bytes_max: int = sys.maxsize
    """The limit for the delivery state of all partitions together."""
    machine: type[DeliveryMachine] = DeliveryMachine
