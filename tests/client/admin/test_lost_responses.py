"""A change whose response is lost is retried, and does not fail because of its own effect."""

import grpc
import pytest

from ottla.client import Admin, NewTopic
from ottla.common.grpc.errors import abort
from ottla.model.acls import AclFilter
from ottla.model.errors import (
    InvalidPartitionsError,
    NotControllerError,
    RequestTimedOutError,
    TopicAlreadyExistsError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from tests.broker.grpc.running_broker import RunningBroker
from tests.integration.access.secured_broker import rule


class Proxy(grpc.GenericRpcHandler):
    """Forwards calls to a broker, and replaces chosen responses with an error."""

    def __init__(self):
        self.channel = None
        self.lost = {}

    def service(self, details):
        async def forward(request, context):
            call = self.channel.unary_unary(details.method)
            sent = call(request, metadata=details.invocation_metadata)
            code = await sent.code()
            if error := self.lost.pop(details.method.rpartition("/")[2], None):
                await abort(context, error)
            if code is not grpc.StatusCode.OK:
                await context.abort(
                    code, await sent.details(), tuple(await sent.trailing_metadata())
                )
            return await sent

        return grpc.unary_unary_rpc_method_handler(forward)

    def lose(self, method):
        self.lost[method] = RequestTimedOutError("the controller has changed")


@pytest.fixture
def proxy():
    proxy = Proxy()
    yield proxy
    assert not proxy.lost


@pytest.fixture
async def admin(proxy):
    server = grpc.aio.server(handlers=[proxy])
    address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
    broker = await RunningBroker(
        grpc__advertised=address,
        authorizer__enable="true",
        super__users="User:ANONYMOUS",
        offsets__topic__num__partitions="1",
    ).start()
    await server.start()
    try:
        async with (
            grpc.aio.insecure_channel(str(broker.broker.grpc_address)) as proxy.channel,
            Admin(address, retry_backoff_ms=2) as admin,
        ):
            await admin.create_topics([NewTopic("web", 1)])
            yield admin
    finally:
        await server.stop(None)
        await broker.end()


@pytest.mark.extended
async def test_deletion_of_a_topic_succeeds(admin, proxy):
    proxy.lose("DeleteTopics")

    await admin.delete_topics(["web"])

    assert await admin.list_topics() == []


@pytest.mark.extended
async def test_missing_topic_is_an_error_if_no_attempt_can_have_deleted_it(admin, proxy):
    proxy.lost["DeleteTopics"] = NotControllerError("nothing was changed")

    with pytest.raises(UnknownTopicOrPartitionError):
        await admin.delete_topics(["other"])


@pytest.mark.extended
async def test_deletion_of_a_group_succeeds(admin, proxy):
    await admin.alter_group_offsets("billing", {TopicPartition("web", 0): 0})
    proxy.lose("DeleteGroup")

    await admin.delete_group("billing")

    assert not await admin.list_groups()


@pytest.mark.extended
async def test_deletion_of_a_user_succeeds(admin, proxy):
    await admin.set_password("ann", "correct horse")
    proxy.lose("AlterUsers")

    await admin.delete_user("ann")

    assert not await admin.list_users()


@pytest.mark.extended
async def test_deletion_of_rules_returns_those_that_the_first_attempt_has_deleted(admin, proxy):
    await admin.create_acls([rule("read topic")])
    proxy.lose("DeleteAcls")

    assert await admin.delete_acls(AclFilter()) == [rule("read topic")]


async def test_unregistering_succeeds_if_the_broker_is_gone_at_the_retry(admin, proxy):
    proxy.lose("UnregisterBroker")

    await admin.unregister_broker(7)

    assert 7 not in [each.broker_id for each in (await admin.describe_cluster()).brokers]


@pytest.mark.extended
async def test_error_for_an_existing_topic_names_the_earlier_attempt(admin, proxy):
    proxy.lose("CreateTopics")

    with pytest.raises(TopicAlreadyExistsError, match="an earlier attempt of this call"):
        await admin.create_topics([NewTopic("new", 1)])


async def test_error_for_existing_partitions_names_the_earlier_attempt(admin, proxy):
    proxy.lose("CreatePartitions")

    with pytest.raises(InvalidPartitionsError, match="an earlier attempt of this call"):
        await admin.create_partitions({"web": 2})
