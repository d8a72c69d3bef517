"""Wires a broker's publish service."""

from collections.abc import Callable, Mapping
from functools import partial

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.api.services import Services
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.serving.forwarding.forwarder import BrokerForwarder
from ottla.cluster.serving.publish.service import BrokerPublishService, Following
from ottla.cluster.serving.publish.targets import Targets
from ottla.common.runtime.memory import memory_budget
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace


def with_publish(
    services: Services,
    control: ControlParts,
    forwarder: BrokerForwarder,
    settings_of: Callable[[Mapping[str, str], ClusterImage], PartitionSettings],
    *,
    count_publisher: Callable[[int], None],
    following: Following,
) -> Services:
    """Add the service to ``services``, which already apply the caller's rights."""
    publish = BrokerPublishService(
        Targets(control.metadata, services.access, services.cluster, settings_of),
        forwarder,
        services.quotas,
        clock=control.surroundings.clock,
        bytes_max=memory_budget().publish_bytes,
        random_bytes=partial(control.surroundings.random.randbytes, 16),
        catch_up=control.catch_up,
        count_publisher=count_publisher,
        following=following,
    )
    return replace(services, publish=publish)
