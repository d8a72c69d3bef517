"""Wires the service that takes requests by key from any broker to the leaders."""

from collections.abc import Callable, Mapping

from ottla.broker.control_wiring import ControlParts
from ottla.broker.subscribe_parts import SubscribeParts
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.keys import KeyLeader
from ottla.cluster.api.services import Services
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.serving.keys.routing import KeyRouter, LeaderCalls
from ottla.cluster.serving.keys.service import BrokerKeysService, KeysHost
from ottla.cluster.serving.publish.targets import Targets
from ottla.common.runtime.memory import memory_budget
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace


def with_keys(
    services: Services,
    control: ControlParts,
    relay: SubscribeParts,
    *,
    gate: Gate,
    leader: Callable[[], KeyLeader],
    settings_of: Callable[[Mapping[str, str], ClusterImage], PartitionSettings],
    count_publisher: Callable[[int], None],
) -> Services:
    """Add the service to ``services``, and let ``relay`` serve other brokers' calls."""
    local = LeaderCalls(leader)
    relay.other_handlers.update(local.for_other_brokers)
    targets = Targets(control.metadata, services.access, services.cluster, settings_of)
    host = KeysHost(
        catch_up=control.catch_up,
        settings_of=targets.settings,
        access=services.access,
        quotas=services.quotas,
        gate=gate,
        wall_ms=control.surroundings.clock.wall_ms,
        incarnation_id=control.incarnation_id,
        count_publisher=count_publisher,
    )
    router = KeyRouter(control.broker_id, control.metadata, relay.peers, local)
    keys = BrokerKeysService(host, router, bytes_max=memory_budget().key_request_bytes)
    return replace(services, keys=keys)
