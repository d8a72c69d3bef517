"""Which records and group settings need rights on other topics, and who is stored as an author."""

from types import SimpleNamespace

import pytest

from ottla.cluster.api.services import PartitionToAppend, WritingTransaction
from ottla.cluster.serving.access.administration import AuthorizedConfigsService
from ottla.cluster.serving.access.dead_letters import copy_refusal
from ottla.cluster.serving.access.records import AuthorizedProduceService
from ottla.cluster.serving.access.service import BrokerAccessService
from ottla.common.record.batch import split_batches
from ottla.model.acls import PatternType
from ottla.model.administration import ConfigChange, ConfigOperation, ConfigResource
from ottla.model.dead_letters import AUTHOR_KEYS, COPY_SETTING, TOPIC, TOPIC_SETTING
from ottla.model.errors import TopicAuthorizationError, TransactionalIdAuthorizationError
from ottla.model.ids import TopicPartition
from ottla.model.limits import TOPIC_NAME_CHARACTERS_MAX
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.replacing import replace
from tests.cluster.serving.services.test_authorized_produce import ann  # noqa: F401
from tests.integration.access.checked_services import Cluster, Service, outcome, rule_of
from tests.support.batches import batch

FORBIDDEN = TopicAuthorizationError
GROUP = ConfigResource.group("pay")

# --- Records ---


def batches_with(headers):
    return split_batches(batch(b"", headers=headers, timestamp_ms=0))


async def rejections(cluster, topic, headers):
    """Return the outcomes of the checks of a record and of its batch."""
    service, found = BrokerAccessService(None, cluster, cluster.authorizer), [None, None]
    try:
        service.check_record(topic, headers)
    except FORBIDDEN:
        found[0] = FORBIDDEN
    try:
        await service.check_batches(topic, batches_with(headers))
    except FORBIDDEN:
        found[1] = FORBIDDEN
    return found


@pytest.mark.parametrize(
    ("topic", "headers", "expected"),
    [
        ("dlq.any", [(TOPIC, b"secret")], FORBIDDEN),
        ("dlq.any", [(TOPIC, b"open")], None),
        ("dlq.any", [("colour", b"secret")], None),
        ("dlq.any", [], None),
        ("plain", [(TOPIC, b"secret")], None),
    ],
)
async def test_only_a_letter_in_a_dead_letter_topic_needs_write_on_its_target(
    topic, headers, expected
):
    assert await rejections(Cluster("write topic open"), topic, headers) == [expected] * 2


@pytest.mark.parametrize(("suffix", "expected"), [("", None), ("x", FORBIDDEN)])
async def test_right_on_the_longest_topic_name_does_not_cover_a_longer_target(suffix, expected):
    cluster, name = Cluster(), "t" * TOPIC_NAME_CHARACTERS_MAX
    exact = rule_of(f"write topic {name}")._replace(pattern_type=PatternType.LITERAL)
    cluster.image = replace(cluster.image, acls=frozenset({exact}))

    found = await rejections(cluster, "dlq.any", [(TOPIC, (name + suffix).encode())])

    assert found == [expected] * 2


def letter(topic, transaction=None):
    batches = batches_with([(TOPIC, b"secret")])
    return PartitionToAppend(TopicPartition(topic, 0), batches, transaction=transaction)


def producing():
    def begin_produce(partitions, **_):
        return [outcome(each.refusal) for each in partitions]

    async def prepare_and_begin(partitions, **_):
        return begin_produce(partitions)

    inner = SimpleNamespace(begin_produce=begin_produce, prepare_and_begin=prepare_and_begin)
    cluster = Cluster("write topic open", "write topic dlq.open")
    return AuthorizedProduceService(inner, cluster.authorizer)


@pytest.mark.parametrize(
    ("second", "expected"),
    [
        (letter("open"), [None, None]),
        (letter("dlq.open"), None),
        (letter("dlq.secret"), [None, FORBIDDEN]),
        (letter("open", WritingTransaction("pay")), [None, TransactionalIdAuthorizationError]),
    ],
    ids=["plain", "letter", "forbidden topic", "forbidden transaction"],
)
def test_produce_begins_at_once_unless_one_partition_has_letters_to_check(second, expected):
    assert producing().begin_produce([letter("open"), second], acks=1, timeout_ms=0) == expected


def test_produce_to_allowed_plain_topics_is_passed_on_without_a_copy():
    inner = SimpleNamespace(begin_produce=lambda partitions, **_: partitions)
    service = AuthorizedProduceService(inner, Cluster("write topic open").authorizer)
    partitions = [letter("open"), letter("open-too")]

    for _ in range(2):
        assert service.begin_produce(partitions, acks=1, timeout_ms=0) is partitions


async def test_check_of_letters_keeps_the_rejections_of_other_partitions():
    partitions = [letter(topic) for topic in ("open", "secret", "dlq.open")]

    found = await producing().prepare_and_begin(partitions, acks=1, timeout_ms=0)

    assert found == [None, FORBIDDEN, FORBIDDEN]


# --- Settings ---


async def altered(changes, *rights, resource=GROUP, **cluster):
    """Return the changes that reach the controller, or the type of the rejection."""
    cluster = {"topics": ["pay"], **cluster}
    cluster = Cluster("alter_configs group pay", *rights, **cluster)
    inner = Service(alter_configs=lambda resources, **_: [changes for _, changes in resources])
    service = AuthorizedConfigsService(inner, cluster.authorizer, cluster)
    (result,) = await service.alter_configs([(resource, changes)], validate_only=False)
    return outcome(result)


TO_TRAP, COPY = ConfigChange(TOPIC_SETTING, "dlq.trap"), ConfigChange(COPY_SETTING, "true")
STORED = {"pay": {TOPIC_SETTING: "dlq.trap"}}


@pytest.mark.parametrize(
    ("change", "stored", "is_allowed"),
    [
        (TO_TRAP, {}, False),
        (COPY, STORED, False),
        (COPY, {}, True),
        (ConfigChange(COPY_SETTING, " False "), STORED, True),
        (ConfigChange(TOPIC_SETTING, " "), STORED, True),
        (ConfigChange(TOPIC_SETTING, "dlq.trap", ConfigOperation.DELETE), STORED, True),
    ],
    ids=["topic", "copies", "copies without a topic", "no copies", "no topic", "deletion"],
)
async def test_only_settings_that_enable_letters_need_read_on_the_source(
    change, stored, is_allowed
):
    result = await altered([change], "all topic dlq.trap", group_configs=stored)

    assert (result is not FORBIDDEN) == is_allowed


@pytest.mark.parametrize(
    ("options", "has_author"),
    [
        ({}, True),
        ({"super_users": ["User:ann"]}, False),
    ],
    ids=["user", "super user"],
)
async def test_user_who_enables_letters_is_stored_as_their_author(options, has_author):
    changes = await altered([TO_TRAP], "write topic dlq.trap", "read topic pay", **options)

    author = ConfigChange(AUTHOR_KEYS[TOPIC_SETTING], "127.0.0.1;User:ann")
    assert changes == [TO_TRAP, *[author] * has_author]


async def test_settings_of_a_topic_are_not_treated_as_those_of_a_group():
    topic = ConfigResource.topic("pay")

    assert await altered([TO_TRAP], "alter_configs topic pay", resource=topic) == [TO_TRAP]


@pytest.mark.parametrize(
    ("changes", "is_allowed"),
    [
        ([ConfigChange("share.record.lock.duration.ms", "30000")], True),
        ([ConfigChange(KEEP_UNFINISHED, " False ")], True),
        ([ConfigChange(KEEP_UNFINISHED, "")], True),
        ([ConfigChange(COPY_SETTING, "false"), ConfigChange(KEEP_UNFINISHED, "true")], False),
    ],
    ids=["other setting", "disabled", "empty", "enabled among others"],
)
async def test_only_keeping_unfinished_records_needs_a_right_on_the_topic(changes, is_allowed):
    assert await altered(changes) == (changes if is_allowed else FORBIDDEN)


@pytest.mark.parametrize(
    ("source", "target", "principal", "expected"),
    [
        ("pay", "dlq.pay", "User:ann", None),
        ("secret", "dlq.pay", "User:ann", FORBIDDEN),
        ("pay", "dlq.trap", "User:ann", FORBIDDEN),
        ("open", "dlq.trap", "User:ann", None),
        ("open", "dlq.trap", "User:CN=x;User:ann", FORBIDDEN),
    ],
)
def test_letters_are_written_for_the_queue_itself_or_if_their_author_may_read_the_source(
    source, target, principal, expected
):
    authorizer = Cluster("read topic open", "read topic dlq.").authorizer
    configs = {TOPIC_SETTING: target, AUTHOR_KEYS[TOPIC_SETTING]: f"127.0.0.1;{principal}"}

    assert outcome(copy_refusal(authorizer, configs, "pay", source)) == expected
