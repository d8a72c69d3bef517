"""Print, as JSON, everything that clients can see of a cluster and that must outlast an upgrade.

    python read_state.py GRPC KAFKA LEVEL

Runs with the interpreter of each version, and reads the state that a cluster of metadata level
LEVEL can have. Leaders and in-sync replicas are left out: they change with every restart.
"""

import asyncio
import json
import sys
from typing import Any

from kafka_quotas import quotas
from levels import additions
from reading import read_records

from ottla.client import Admin, ConfigResource, TopicDescription


async def read(servers: str, kafka: str, level: int) -> dict[str, Any]:
    async with Admin(servers) as admin:
        topics = await admin.describe_topics(include_internal=True)
        cluster = await admin.describe_cluster()
        brokers = [ConfigResource.broker(broker.broker_id) for broker in cluster.brokers]
        resources = [ConfigResource.all_brokers(), *brokers]
        resources += [ConfigResource.topic(topic.name) for topic in topics]
        settings = await admin.describe_configs(resources)
        groups = await admin.list_groups()
        offsets = {group.group_id: await admin.group_offsets(group.group_id) for group in groups}
    state = {
        "cluster": [cluster.cluster_id, sorted(b.broker_id for b in cluster.brokers)],
        "draining": sorted(b.broker_id for b in cluster.brokers if b.is_draining),
        "settings": {
            str(resource): {
                entry.key: entry.value
                for entry in entries
                if entry.source.name.startswith("DYNAMIC")
            }
            for resource, entries in settings.items()
        },
        "quotas": quotas(kafka),
        "groups": {
            group.group_id: {
                "type": group.type,
                "offsets": {
                    f"{place.topic}-{place.partition}": [at.offset, at.metadata]
                    for place, at in offsets[group.group_id].items()
                    if at is not None
                },
            }
            for group in groups
        },
        "topics": {topic.name: describe(topic) for topic in topics},
        "records": await read_records(servers, [t for t in topics if keeps_every_record(t)]),
    }
    for addition in additions(level):
        state |= await addition.read(servers)
    return state


def keeps_every_record(topic: TopicDescription) -> bool:
    return not topic.is_internal and topic.name not in {"compacted", "indexed-table"}


def describe(topic: TopicDescription) -> dict[str, Any]:
    return {
        "id": str(topic.topic_id),
        "partitions": [
            [sorted(part.replicas), sorted(part.adding_replicas), sorted(part.removing_replicas)]
            for part in topic.partitions
        ],
    }


if __name__ == "__main__":
    print(json.dumps(asyncio.run(read(sys.argv[1], sys.argv[2], int(sys.argv[3])))))
