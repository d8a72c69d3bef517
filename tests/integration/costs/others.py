"""What other users have in a cluster: topics, rules, passwords, quotas, schemas, groups and
transactions. No request of the user names any of it.
"""

import itertools
import zlib
from hashlib import sha256

from compat.rights.messages import filled
from ottla.controller import requests
from ottla.model.acls import AclFilter, PatternType
from ottla.model.administration import ConfigChange
from ottla.model.image import QuotaEntity
from ottla.model.registry import SchemaContent, StoredReference
from ottla.model.users import ScramCredential, ScramMechanism
from tests.integration.access.kafka_rows import VALUES, error_codes, request_class
from tests.integration.access.secured_broker import rule

HOUR_MS = 3_600_000
SETTINGS = {
    "group.consumer.session.timeout.ms": str(HOUR_MS),
    "group.share.session.timeout.ms": str(HOUR_MS),
    "group.max.session.timeout.ms": str(HOUR_MS),
    "broker.session.timeout.ms": str(HOUR_MS),
}
"""Members stay without heartbeats, and the broker although the meter slows it down."""

AT_ONCE = 100
CREDENTIAL = ScramCredential(b"salt", b"s" * 32, b"k" * 32, 4096)
SHARED_SUBJECT = "other-shared"
_NUMBERS = itertools.count(1)


async def submit(broker, request):
    """Change the metadata without a client's request, which would fill the broker's caches."""
    results = await broker._parts.control.controller.submit(request, timeout_ms=120_000)
    for result in results if isinstance(results, tuple) else [results]:
        assert getattr(result, "error", None) is None, result


def rules_of(name):
    own = {"principal": f"User:{name}"}
    return (
        rule("write topic", name, pattern_type=PatternType.LITERAL, **own),
        rule("read group", name, **own),
        rule("write transactional_id", name, **own),
        rule("describe topic", "*", pattern_type=PatternType.LITERAL, **own),
        rule("describe cluster", **own),
    )


def settings_of(names, key, value):
    change = ConfigChange(key, str(value))
    return tuple(requests.ConfigChanges(name=name, changes=(change,)) for name in names)


def schema_of(subject, *references):
    text = f'{{"type": "fixed", "name": "f{next(_NUMBERS)}", "size": 1}}'.encode()
    content = SchemaContent(
        "AVRO", zlib.compress(text), len(text), sha256(text).digest(), references=references
    )
    return requests.RegisterSchema(
        subject=subject, schema=content, reference_ids=(1,) * len(references)
    )


async def set_metadata(broker, names):
    """Give these users and their topics new passwords, quotas and settings."""
    number = next(_NUMBERS)
    rate = {"producer_byte_rate": 1e9 + number}
    entities = [
        entity
        for name in names
        for entity in (
            QuotaEntity(user=name),
            QuotaEntity(topic_prefix=name),
        )
    ]
    passwords = (
        requests.CredentialChange(user=name, mechanism=mechanism, credential=CREDENTIAL)
        for name in names
        for mechanism in ScramMechanism
    )
    quotas = [requests.QuotaChanges(entity=entity, changes=rate) for entity in entities]
    for name in names:
        address = "10.{}.{}.{}".format(*sha256(name.encode()).digest())
        changes = {"connection_creation_rate": 1000.0 + number}
        quotas.append(requests.QuotaChanges(entity=QuotaEntity(ip=address), changes=changes))
    for request in (
        requests.AlterUserCredentials(changes=tuple(passwords)),
        requests.AlterClientQuotas(entities=tuple(quotas)),
        requests.AlterTopicConfigs(topics=settings_of(names, "retention.ms", 10**12 + number)),
        requests.AlterGroupConfigs(
            groups=settings_of(names, "share.record.lock.duration.ms", 30_000 + number % 1000)
        ),
    ):
        await submit(broker, request)


async def change_everything(broker):
    """Change each kind of metadata, so that whatever was derived from it is outdated."""
    await set_metadata(broker, ["other-0"])
    await submit(broker, requests.ConfigureRegistry(subject="other-0-value", mode="READWRITE"))
    changed = rule("read topic", "other-0", principal="User:other-0")
    if changed in broker._parts.control.metadata.image.acls:
        await submit(broker, requests.DeleteAcls(filters=(AclFilter(*changed),)))
    else:
        await submit(broker, requests.CreateAcls(acls=(changed,)))


async def send_all(client, key, version, all_values):
    for values in all_values:
        client.send(filled(request_class(key), version, VALUES | values), version)
    api_key = request_class(key).API_KEY
    responses = [(await client.receive(api_key, version))[1] for _ in all_values]
    assert not any(code for each in responses for code in error_codes(each)), responses[0]
    return responses


async def add_groups_and_transactions(client, names):
    member = {"member_id": "member", "member_epoch": 0, "rebalance_timeout_ms": HOUR_MS}
    for key, version, kind, values in (
        ("OFFSET_COMMIT", 8, "empty", {}),
        ("CONSUMER_GROUP_HEARTBEAT", 1, "consumer", member | {"topic_partitions": []}),
        ("SHARE_GROUP_HEARTBEAT", 1, "share", member),
    ):
        named = [
            {"group_id": f"{name}-{kind}", "name": name, "subscribed_topic_names": name} | values
            for name in names
        ]
        await send_all(client, key, version, named)
    classic = {
        "protocol_type": "other",
        "session_timeout_ms": HOUR_MS,
        "rebalance_timeout_ms": HOUR_MS,
    }
    await send_all(client, "JOIN_GROUP", 3, [classic | {"group_id": f"{n}-classic"} for n in names])
    named = [{"transactional_id": name, "transaction_timeout_ms": 900_000} for name in names]
    producers = await send_all(client, "INIT_PRODUCER_ID", 1, named)
    opened = [
        dict.fromkeys(("name", "transactional_id", "v3_and_below_transactional_id"), name)
        | dict.fromkeys(("producer_id", "v3_and_below_producer_id"), producer.producer_id)
        | {"group_id": f"{name}-empty"}
        for name, producer in zip(names, producers, strict=True)
    ]
    for key in ("ADD_PARTITIONS_TO_TXN", "ADD_OFFSETS_TO_TXN", "TXN_OFFSET_COMMIT"):
        await send_all(client, key, 2, opened)


async def add_others(broker, client, numbers):
    """Add a user for each number, with one or more of everything."""
    if 0 in numbers:
        await submit(broker, schema_of(SHARED_SUBJECT))
        await submit(broker, requests.ReserveSchemaIds(next_id=1000))  # Some rows ask for 999.
    for first in numbers[::AT_ONCE]:
        names = [f"other-{number}" for number in range(first, min(first + AT_ONCE, numbers.stop))]
        await submit(broker, requests.CreateTopics(topics=tuple(map(requests.NewTopic, names))))
        acls = tuple(acl for name in names for acl in rules_of(name))
        await submit(broker, requests.CreateAcls(acls=acls))
        await set_metadata(broker, names)
        for name in names:
            await submit(
                broker, schema_of(f"{name}-value", StoredReference("s", SHARED_SUBJECT, 1))
            )
        await add_groups_and_transactions(client, names)
