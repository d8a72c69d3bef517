"""A client without any right is refused by every request that is served, and changes nothing.

The requests are made from the table of those that are served, so a new one that asks for no right
fails here.
"""

import importlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.api_versions import ApiVersionsRequest
from ottla.common.wire.messages.catalogue import APIS
from ottla.common.wire.schema import Field, Message
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.administration import ConfigResource
from ottla.model.ids import TopicPartition
from ottla.model.image import QuotaEntity
from ottla.testing.broker_process import BrokerProcess
from tests.support.batches import batch
from tests.support.kafka_frames import KafkaConnection

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

REFUSED = {29, 30, 31, 53, 100}
"""Of a topic, a group, the cluster, a transactional id; and a topic id that is not known to whoever
may not see the topic."""

VALUES = {
    "acks": -1,
    "entity_type": "user",
    "mechanism": 1,
    "operation": 3,
    "pattern_type_filter": 3,
    "permission_type": 3,
    "resource_pattern_type": 3,
    "principal": "User:private",
    "iterations": 4096,
    "salt": b"s" * 20,
    "timeout_ms": 10_000,
    "feature": "metadata.version",
}
"""What a field must have for its request to have a meaning."""

OWNERS_RULE = Acl(
    ResourceType.TOPIC, "private", PatternType.LITERAL,
    "User:owner", "*", Operation.ALL, Permission.ALLOW,
)  # fmt: skip

LEFT_OUT = {("DeleteTopicState", "topic_id"), ("DescribeQuorumRequest", "topics")}
"""Topics are deleted by their names here; the quorum has a test of its own."""

NEEDS_NO_RIGHT: dict[ApiKey, str] = {
    ApiKey.API_VERSIONS: "the first request of every client",
    ApiKey.SASL_HANDSHAKE: "comes before the client is known",
    ApiKey.SASL_AUTHENTICATE: "comes before the client is known",
    ApiKey.DESCRIBE_CLUSTER: "clients look for brokers, as in Kafka",
}
LISTS_WHAT_IS_SEEN = {
    ApiKey.LIST_GROUPS,
    ApiKey.LIST_TRANSACTIONS,
}
"""Answered without what the client may not see."""


class Private:
    """A broker with things of each kind that only its administrator may use."""

    def __init__(self, broker: BrokerProcess) -> None:
        self.broker = broker
        self.restart(super_user="User:ANONYMOUS")
        with Admin(broker.grpc_address) as admin:
            admin.create_topics([NewTopic("private", partitions=1, configs={"retention.ms": "-1"})])
            (topic,) = admin.describe_topics(["private"])
            with Producer(broker.grpc_address) as producer:
                producer.send("private", b"secret").result()
            admin.alter_group_offsets("private", {TopicPartition("private", 0): 1})
            admin.set_password("private", "secret")
            admin.alter_quotas(QuotaEntity(user="private"), {"producer_byte_rate": 1_000_000})
            admin.create_acls([OWNERS_RULE])
        self.topic_id = topic.topic_id
        self.before = self.everything()
        self.restart(super_user="User:admin")

    def restart(self, *, super_user: str) -> None:
        """Start the broker with another administrator."""
        if self.broker.is_running:
            self.broker.stop()
        settings = ("authorizer.enable=true", f"super.users={super_user}")
        self.broker.arguments = tuple(part for each in settings for part in ("--set", each))
        self.broker.start()

    def after(self) -> dict[str, Any]:
        """Return what there is now, and go on as before."""
        self.restart(super_user="User:ANONYMOUS")
        try:
            return self.everything()
        finally:
            self.restart(super_user="User:admin")

    def everything(self) -> dict[str, Any]:
        """Return what the administrator sees."""
        with Admin(self.broker.grpc_address) as admin:
            topics = admin.describe_topics(None)
            resource = ConfigResource.topic("private")
            configs = admin.describe_configs([resource])[resource]
            return {
                "records": {
                    topic.name: [
                        (part.log_start_offset, part.high_watermark) for part in topic.partitions
                    ]
                    for topic in topics
                },
                "settings": sorted(map(str, configs)),
                "groups": [group.group_id for group in admin.list_groups()],
                "offsets": admin.group_offsets("private"),
                "transactions": admin.list_transactions(),
                "rules": admin.list_acls(),
                "users": admin.list_users(),
                "quotas": admin.list_quotas(),
            }


@pytest.fixture(scope="module")
def private(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Private]:
    directory: Path = tmp_path_factory.mktemp("private")
    with BrokerProcess(data_directory=directory) as broker:
        yield Private(broker)


def a_batch() -> bytes:
    return batch(b"x", timestamp_ms=0)


def filled(kind: type[Message], private: Private) -> Message:
    """Return a request about everything that is private: one element in each list."""
    values: dict[str, Any] = {}
    for field in kind.FIELDS:
        value = None
        if (kind.__name__, field.name) not in LEFT_OUT:
            value = value_of(field, private)
        if value is not None:
            values[field.name] = [value] if field.array else value
    return kind(**values)


def value_of(field: Field, private: Private) -> Any:
    """Return one value for a field; ``None``: its default will do."""
    if field.name in VALUES:
        return VALUES[field.name]
    if isinstance(field.kind, type):
        return filled(field.kind, private)
    if field.name == "topic_id":
        return private.topic_id
    if field.name == "records":
        return a_batch()
    if "resource_type" in field.name:
        return 2
    return {"string": "private", "bytes": b"x"}.get(field.kind, 0 if field.array else None)


def error_codes(message: Any) -> set[int]:
    found: set[int] = set()
    for field in message.FIELDS:
        value = getattr(message, field.name)
        for each in value if isinstance(value, list) else [value]:
            if isinstance(each, Message):
                found |= error_codes(each)
            elif field.name.endswith("error_code"):
                found.add(each)
    return found


def ask_with_everything(private: Private, key: ApiKey, version: int) -> set[int] | str:
    """Send a request; return the error codes in the answer, or what became of the connection."""
    api = APIS[key]
    module = importlib.import_module(f"ottla.common.wire.messages.{api.module}")
    request = filled(getattr(module, f"{api.name}Request"), private)
    with KafkaConnection(private.broker) as connection:
        try:
            return error_codes(connection.ask(key, version, request))
        except AssertionError as error:
            return str(error)


def test_every_request_is_refused_and_changes_nothing(private: Private) -> None:
    hello = ApiVersionsRequest(client_software_name="test", client_software_version="1")
    with KafkaConnection(private.broker) as connection:
        served = connection.ask(ApiKey.API_VERSIONS, 3, hello).api_keys

    answers = {
        key.name: ask_with_everything(private, key, api.max_version)
        for api in served
        if (key := ApiKey(api.api_key)) not in {*NEEDS_NO_RIGHT, *LISTS_WHAT_IS_SEEN}
    }

    assert len(answers) > 40
    assert {name: codes for name, codes in answers.items() if not REFUSED & set(codes)} == {}
    assert private.after() == private.before
