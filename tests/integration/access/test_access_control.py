"""Clients prove who they are, and may do what rules allow: by Kafka's protocol and by gRPC."""

from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from ottla.client.blocking import Admin
from ottla.client.blocking import Producer as GrpcProducer
from ottla.model.errors import AuthenticationError, TopicAuthorizationError
from ottla.testing.broker_process import BrokerProcess, free_port

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

WAIT_S = 30.0
PLAIN, SCRAM_256, SCRAM_512 = "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"


def settings(address: str, user: str, *, mechanism: str = SCRAM_256, password: str = "") -> dict:
    return {
        "bootstrap.servers": address,
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": mechanism,
        "sasl.username": user,
        "sasl.password": password or f"secret of {user}",
    }


class Secured:
    """A broker with one open listener, for its administrator, and one where users log in."""

    def __init__(self, broker: BrokerProcess, sasl: str) -> None:
        self.broker = broker
        self.sasl = sasl
        self.admin = AdminClient({"bootstrap.servers": broker.kafka_address})

    def add_user(self, name: str) -> None:
        for mechanism in (ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512):
            info = ScramCredentialInfo(mechanism, 4096)
            change = UserScramCredentialUpsertion(name, info, f"secret of {name}".encode())
            for done in self.admin.alter_user_scram_credentials([change]).values():
                done.result(WAIT_S)

    def allow(self, user: str, operation: AclOperation, topic: str, *, kind=ResourceType.TOPIC):
        rule = AclBinding(
            kind,
            topic,
            ResourcePatternType.LITERAL,
            f"User:{user}",
            "*",
            operation,
            AclPermissionType.ALLOW,
        )
        for done in self.admin.create_acls([rule]).values():
            done.result(WAIT_S)

    def create(self, *topics: str) -> None:
        made = self.admin.create_topics([NewTopic(topic, 1, 1) for topic in topics])
        for done in made.values():
            done.result(WAIT_S)


@pytest.fixture(scope="module")
def secured() -> Iterator[Secured]:
    port = free_port()
    broker = BrokerProcess(kafka_name="")
    broker.arguments = (
        "--set",
        f"listeners=PLAINTEXT://{broker.kafka_address},SASL_PLAINTEXT://127.0.0.1:{port}",
        "--set",
        "authorizer.enable=true",
        "--set",
        "super.users=User:ANONYMOUS",
    )
    with broker:
        yield Secured(broker, f"127.0.0.1:{port}")


def sent(producer: Producer, topic: str) -> KafkaError | None:
    errors: list[KafkaError | None] = []
    producer.produce(topic, b"x", on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(WAIT_S) == 0
    return errors[0]


@pytest.mark.parametrize("mechanism", [PLAIN, SCRAM_256, SCRAM_512])
def test_user_with_a_rule_produces(secured: Secured, mechanism: str) -> None:
    user, topic = f"writer-{mechanism}", f"written-{mechanism}"
    secured.create(topic)
    secured.add_user(user)
    secured.allow(user, AclOperation.WRITE, topic)

    assert sent(Producer(settings(secured.sasl, user, mechanism=mechanism)), topic) is None


def test_user_without_a_rule_is_refused(secured: Secured) -> None:
    secured.create("private")
    secured.add_user("stranger")

    error = sent(Producer(settings(secured.sasl, "stranger")), "private")

    assert error is not None
    assert error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED


def test_log_has_who_logged_in_changed_something_and_was_refused(secured: Secured) -> None:
    secured.create("recorded")
    secured.add_user("watched")
    for _ in range(2):
        sent(Producer(settings(secured.sasl, "watched")), "recorded")

    lines = secured.broker.stderr().splitlines()
    mine = [line for line in lines if "recorded" in line or "watched" in line]

    assert sum("access.logged_in" in line for line in mine) >= 1
    assert any("access.change_allowed" in line and "create" in line for line in mine)
    assert sum("access.denied" in line and "describe" in line for line in mine) == 1
    assert not any("secret of watched" in line for line in lines)


def test_topics_that_a_user_may_not_see_are_not_listed(secured: Secured) -> None:
    secured.create("seen", "unseen")
    secured.add_user("visitor")
    secured.allow("visitor", AclOperation.DESCRIBE, "seen")

    listed = AdminClient(settings(secured.sasl, "visitor")).list_topics(timeout=WAIT_S)

    assert set(listed.topics) == {"seen"}


@pytest.mark.parametrize("mechanism", [PLAIN, SCRAM_256])
@pytest.mark.parametrize("user", ["known", "nobody"])
def test_wrong_password_is_told_and_nothing_else(
    secured: Secured, mechanism: str, user: str
) -> None:
    secured.add_user("known")
    errors: list[KafkaError] = []
    wrong = settings(secured.sasl, user, mechanism=mechanism, password="guess")

    client = Producer({**wrong, "error_cb": errors.append})
    while not errors:
        client.poll(0.1)

    assert errors[0].code() == KafkaError._AUTHENTICATION
    assert "user or password is wrong" in errors[0].str()


def test_group_reads_with_rules_for_topic_and_group(secured: Secured) -> None:
    secured.create("news")
    secured.add_user("reader")
    secured.allow("reader", AclOperation.READ, "news")
    secured.allow("reader", AclOperation.READ, "readers", kind=ResourceType.GROUP)
    assert sent(Producer({"bootstrap.servers": secured.broker.kafka_address}), "news") is None

    consumer = Consumer(
        {
            **settings(secured.sasl, "reader"),
            "group.id": "readers",
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe(["news"])
    message = consumer.poll(WAIT_S)
    consumer.close()

    assert message is not None
    assert message.value() == b"x"


def test_deleted_rule_does_not_hold_any_more(secured: Secured) -> None:
    secured.create("once")
    secured.add_user("guest")
    secured.allow("guest", AclOperation.WRITE, "once")
    producer = Producer(settings(secured.sasl, "guest"))
    assert sent(producer, "once") is None

    every = AclBindingFilter(
        ResourceType.TOPIC,
        "once",
        ResourcePatternType.ANY,
        None,
        None,
        AclOperation.ANY,
        AclPermissionType.ANY,
    )
    (deleted,) = secured.admin.delete_acls([every]).values()

    assert len(deleted.result(WAIT_S)) == 1
    error = sent(producer, "once")
    assert error is not None
    assert error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED


def test_user_produces_by_grpc_what_rules_allow(secured: Secured) -> None:
    secured.create("by-grpc", "not-by-grpc")
    secured.add_user("caller")
    secured.allow("caller", AclOperation.WRITE, "by-grpc")

    with GrpcProducer(
        secured.broker.grpc_address, username="caller", password="secret of caller"
    ) as producer:
        assert producer.send("by-grpc", b"x").result().offset == 0
        with pytest.raises(TopicAuthorizationError, match="User:caller may not"):
            producer.send("not-by-grpc", b"x").result()


def test_wrong_password_is_refused_by_grpc(secured: Secured) -> None:
    with pytest.raises(AuthenticationError, match="user or password is wrong"):
        Admin(secured.broker.grpc_address, username="nobody", password="guess").start()


def test_grpc_client_must_say_who_it_is_where_the_broker_wants_that() -> None:
    arguments = ("--set", "grpc.authentication.required=true")
    with (
        BrokerProcess(arguments=arguments) as broker,
        pytest.raises(AuthenticationError, match="specify a user and password"),
    ):
        Admin(broker.grpc_address).start()


def test_topic_without_rules_is_open_while_the_setting_says_so() -> None:
    arguments = (
        "--set", "authorizer.enable=true",
        "--set", "allow.everyone.if.no.acl.found=true",
    )  # fmt: skip
    with BrokerProcess(arguments=arguments) as broker:
        producer = Producer({"bootstrap.servers": broker.kafka_address})

        assert sent(producer, "open") is None


def test_mechanism_that_is_not_enabled_is_refused() -> None:
    port = free_port()
    arguments = (
        "--set", f"listeners=SASL_PLAINTEXT://127.0.0.1:{port}",
        "--set", "sasl.enabled.mechanisms=SCRAM-SHA-512",
    )  # fmt: skip
    errors: list[KafkaError] = []
    with BrokerProcess(kafka_name="", arguments=arguments):
        plain = settings(f"127.0.0.1:{port}", "ann", mechanism=PLAIN)
        client = Producer({**plain, "error_cb": errors.append})
        while not errors:
            client.poll(0.1)

    assert "SCRAM-SHA-512" in errors[0].str()


def test_open_broker_ignores_what_grpc_clients_say_of_themselves() -> None:
    with (
        BrokerProcess() as broker,
        Admin(broker.grpc_address, username="nobody", password="guess") as admin,
    ):
        assert admin.describe_topics(None) == []
