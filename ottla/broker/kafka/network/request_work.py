"""The kind of work of each Kafka request, which its API key tells before it is decoded."""

from typing import Final

from ottla.common.runtime.scheduler import Work
from ottla.common.wire.api_keys import ApiKey

_KEYS: Final = {
    Work.CONTROL: (
        ApiKey.HEARTBEAT,
        ApiKey.CONSUMER_GROUP_HEARTBEAT,
        ApiKey.SHARE_GROUP_HEARTBEAT,
        ApiKey.SHARE_ACKNOWLEDGE,
        ApiKey.JOIN_GROUP,
        ApiKey.SYNC_GROUP,
        ApiKey.LEAVE_GROUP,
        ApiKey.OFFSET_FETCH,  # A heartbeat may wait behind it, on the same connection.
    ),
    Work.WRITE: (
        ApiKey.PRODUCE,
        ApiKey.OFFSET_COMMIT,
        ApiKey.INIT_PRODUCER_ID,
        ApiKey.ADD_PARTITIONS_TO_TXN,
        ApiKey.ADD_OFFSETS_TO_TXN,
        ApiKey.TXN_OFFSET_COMMIT,
        ApiKey.END_TXN,
    ),
    Work.READ: (ApiKey.FETCH, ApiKey.SHARE_FETCH),
    Work.REQUEST: (
        ApiKey.API_VERSIONS,
        ApiKey.SASL_HANDSHAKE,
        ApiKey.SASL_AUTHENTICATE,
        ApiKey.METADATA,
        ApiKey.FIND_COORDINATOR,
        ApiKey.LIST_OFFSETS,
        ApiKey.OFFSET_FOR_LEADER_EPOCH,
        ApiKey.GET_TELEMETRY_SUBSCRIPTIONS,
    ),
}

WORK_BY_API_KEY: Final = dict.fromkeys(map(int, ApiKey), Work.BULK) | {
    int(key): work for work, keys in _KEYS.items() for key in keys
}
"""The others administer or describe the cluster."""
