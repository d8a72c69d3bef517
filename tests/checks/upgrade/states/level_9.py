"""The state that 0.9.0 added."""

import asyncio

from ottla.client import Admin, Consumer, NewTopic, Producer, TopicSelection
from ottla.client.admin.external_copies import report_copy
from ottla.client.admin.queue_creation import own_configs
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.external_copies import CopyKind, ExternalCopy
from ottla.model.queues import HELD_TOPICS

HOLDER = ConfigResource.group("holder")
STOPPED = ExternalCopy(copy_id="l" * 16, kind=CopyKind.LOADER, name="stopped", topics=("by-field",))


async def write(servers, kafka, brokers, round_):
    if not round_:
        await _erase_by_field(servers, brokers)
        await _learn_a_contract(servers, brokers)
        async with Admin(servers) as admin:
            await admin.alter_configs({HOLDER: [ConfigChange(HELD_TOPICS, "held")]})


async def _learn_a_contract(servers, brokers):
    async with Admin(servers) as admin, Producer(servers) as producer:
        await admin.create_topics([NewTopic("crc32", 6, brokers)])
        await producer.send_and_wait("crc32", "value", key="c3", partition=3)
        await producer.send_and_wait("crc32", "value", key="c3")


async def _erase_by_field(servers, brokers):
    async with Admin(servers) as admin, Producer(servers) as producer:
        await admin.create_topics([NewTopic("by-field", 1, brokers, {"restore.source": "unknown"})])
        for customer in (7, 8):
            await producer.send_and_wait("by-field", {"customer": customer})
        await report_copy(admin, STOPPED, cluster_id="")
        selection = TopicSelection(topic="by-field", path="customer", values=("7",))
        await admin.erase(selections=[selection], erasure_id="seven")
        async with asyncio.timeout(60):
            while len((await admin.describe_erasures(["seven"]))[0].holders) > 1:  # noqa: ASYNC110
                await asyncio.sleep(0.2)


async def read(servers):
    async with Admin(servers) as admin:
        (status,) = await admin.describe_erasures(["seven"])
        learned = await own_configs(admin, ConfigResource.topic("crc32"))
        (held,) = (await admin.describe_configs([HOLDER], keys=[HELD_TOPICS]))[HOLDER]
    assert held.value == "held"
    assert (learned["key.hash"], learned["key.schema.id"]) == ("crc32", "0")
    async with Consumer(
        "by-field", bootstrap_servers=servers, auto_offset_reset="earliest"
    ) as reader:
        first_kept = (await anext(reader)).offset
    copies = [each.name for each in status.holders if each.name == STOPPED.name]
    assert (status.topics[0].path, copies, first_kept) == ("customer", ["stopped"], 1)
    return {"erased field": status.topics[0].path, "copies": copies}


async def load(servers, name, stop, replicas):
    return {}
