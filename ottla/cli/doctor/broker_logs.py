"""Fetches the brokers' recent log events for a bug report; each broker has redacted its own."""

import json
from dataclasses import dataclass

from ottla.client.admin.admin import Admin
from ottla.client.admin.values import BrokerAddress, ClusterDescription
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import ClusterAuthorizationError, OttlaError
from ottla.tools.health.collect import AT_ONCE
from ottla.v1 import cluster_pb2


@dataclass(frozen=True, slots=True)
class BrokerLog:
    """The events of one broker, oldest first, or why they are missing."""

    events: tuple[object, ...] = ()
    missing_because: str = ""


async def fetch_logs(admin: Admin, cluster: ClusterDescription) -> dict[int, BrokerLog]:
    """Return the log of every registered broker, fenced ones included."""

    async def fetch(broker: BrokerAddress) -> tuple[int, BrokerLog]:
        return broker.broker_id, await _fetch(admin, broker)

    return dict(await for_each(cluster.brokers, fetch, at_once=AT_ONCE))


async def _fetch(admin: Admin, broker: BrokerAddress) -> BrokerLog:
    try:
        response = await admin._usable().call_at(  # noqa: SLF001 -- not a public call
            broker.address,
            lambda connection: connection.cluster.ListLogEvents,
            cluster_pb2.ListLogEventsRequest(),
        )
    except ClusterAuthorizationError:
        reason = "reading logs requires alter on the cluster"
    except OttlaError as error:
        reason = str(error)
    else:
        if response.broker_id == broker.broker_id:
            return BrokerLog(tuple(map(json.loads, response.events)))
        reason = f"broker {response.broker_id} now has its address"
    return BrokerLog(missing_because=reason)
