"""A request with allowed and forbidden parts reaches its service with the allowed parts only."""

from types import SimpleNamespace

import pytest

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.lists import Listed
from ottla.cluster.serving.access.administration import (
    AuthorizedClusterService,
    AuthorizedTopicsService,
)
from ottla.cluster.serving.access.coordination import (
    AuthorizedGroupsService,
    AuthorizedTransactionsService,
)
from ottla.cluster.serving.access.jobs import AuthorizedJobsService
from ottla.cluster.serving.access.markers import AbortOnlyMarkersService
from ottla.cluster.serving.access.records import AuthorizedProducerIdsService
from ottla.cluster.serving.access.service import BrokerAccessService
from ottla.controller.requests import AclResult
from ottla.coordinator.requests import (
    CommitOffsets,
    DeleteOffsets,
    DescribeConsumerGroup,
    FetchOffsets,
    OffsetToCommit,
)
from ottla.coordinator.share.requests import AlterShareOffsets, DescribeShareGroup
from ottla.coordinator.transactions.requests import AbortOpenTransaction
from ottla.model.acls import AclFilter, Operation
from ottla.model.errors import (
    ClusterAuthorizationError,
    GroupAuthorizationError,
    NotCoordinatorError,
    SecurityDisabledError,
    TopicAuthorizationError,
    UnknownMemberIdError,
    UnknownTopicOrPartitionError,
)
from ottla.model.jobs import JobAction
from ottla.model.topic_names import SCHEDULED_RECORDS
from tests.cluster.serving.services.test_authorized_produce import ann  # noqa: F401
from tests.integration.access.checked_services import (
    OPEN,
    SECRET,
    Cluster,
    Service,
    outcome,
    rule_of,
)
from tests.support.events import events  # noqa: F401

FORBIDDEN = TopicAuthorizationError

# --- Groups ---


def commit(*partitions):
    offsets = [OffsetToCommit(topic_partition=each, offset=1) for each in partitions]
    return CommitOffsets(group_id="g", offsets=offsets)


def delete(*partitions):
    return DeleteOffsets(group_id="g", partitions=list(partitions))


def reset(*partitions):
    return AlterShareOffsets(group_id="g", offsets=[(each, 1) for each in partitions])


def groups(submit, *rights):
    cluster = Cluster("all group g", "read topic open", *rights, topics=["open", "secret"])
    inner = Service(submit=submit)
    return AuthorizedGroupsService(inner, cluster.authorizer, cluster), inner.calls


@pytest.mark.parametrize("request_for", [commit, delete, reset])
async def test_offsets_change_only_for_the_topics_that_may_be_read(request_for):
    service, calls = groups(lambda _: [None], "all topic secret", "no read topic secret")

    results = await service.submit(request_for(SECRET, OPEN))

    assert list(map(outcome, results)) == [FORBIDDEN, None]
    assert calls == [("submit", request_for(OPEN))]


@pytest.mark.parametrize("request_for", [commit, reset])
@pytest.mark.parametrize(("partitions", "submitted"), [([], 1), ([SECRET], 0)])
async def test_coordinator_gets_an_empty_request_but_not_one_that_the_rules_have_emptied(
    request_for, partitions, submitted
):
    service, calls = groups(lambda _: [])

    results = await service.submit(request_for(*partitions))

    assert (len(results), len(calls)) == (len(partitions), submitted)


@pytest.mark.parametrize(
    ("error", "partitions"), [(NotCoordinatorError, [OPEN, SECRET]), (UnknownMemberIdError, [OPEN])]
)
async def test_error_fails_the_whole_commit_if_it_is_retriable_or_hides_no_rejection(
    error, partitions
):
    def fail(_):
        raise error("failed")

    with pytest.raises(error):
        await groups(fail)[0].submit(commit(*partitions))


async def test_committed_offsets_are_fetched_only_for_the_topics_that_may_be_described():
    service, _ = groups(lambda request: request.partitions)

    secret, found = await service.submit(FetchOffsets(group_id="g", partitions=[SECRET, OPEN]))

    assert (secret.topic_partition, outcome(secret.error), found) == (SECRET, FORBIDDEN, OPEN)


@pytest.mark.parametrize(
    ("right", "listed"), [("describe group a", ["a"]), ("describe cluster", ["a", "b"])]
)
async def test_list_has_the_groups_that_may_be_described(right, listed):
    inner = Service(list_groups=lambda _: Listed([SimpleNamespace(group_id=each) for each in "ab"]))
    service = AuthorizedGroupsService(inner, Cluster(right).authorizer, None)

    assert [each.group_id for each in (await service.list_groups(None)).entries] == listed


def group_that_reads(group_id, topic_ids):
    member = SimpleNamespace(
        assignment=topic_ids, target_assignment=(), subscribed_topic_names=["open", "secret"]
    )
    return SimpleNamespace(group_id=group_id, members=[member], topics=())


async def test_deleted_topic_in_an_assignment_does_not_hide_a_group():
    group = group_that_reads("g", [0, 99])

    assert await groups(lambda _: group)[0].submit(DescribeConsumerGroup(group_id="g")) is group


@pytest.mark.parametrize("kind", [DescribeConsumerGroup, DescribeShareGroup])
async def test_one_hidden_topic_hides_a_group_with_a_message_of_bounded_length(kind):
    service, _ = groups(lambda request: group_that_reads(request.group_id, [0, 1]))

    with pytest.raises(FORBIDDEN, match=r"every topic that the (share )?group g{100} reads"):
        await service.submit(kind(group_id="g" * 1_000))


# --- Transactions and jobs ---


async def test_markers_of_a_client_are_rejected_if_one_of_them_commits():
    service = AbortOnlyMarkersService(inner := Service(write_markers=list))
    markers = [SimpleNamespace(commit=each) for each in (False, True)]

    with pytest.raises(ClusterAuthorizationError, match="only brokers may write a marker"):
        await service.write_markers(markers)
    await service.write_markers(markers[:1])

    assert inner.calls == [("write_markers", markers[:1])]


async def test_allowed_abort_reaches_the_coordinator():
    inner, request = Service(abort=str), AbortOpenTransaction(transactional_id="pay")

    await AuthorizedTransactionsService(inner, Cluster("alter cluster").authorizer).abort(request)

    assert inner.calls == [("abort", request)]


async def test_idempotent_write_on_the_cluster_is_enough_for_a_producer_id():
    inner, cluster = Service(init_producer_id=lambda _: (7, 0)), Cluster("idempotent_write cluster")
    service = AuthorizedProducerIdsService(inner, cluster.authorizer)

    assert await service.init_producer_id(None) == (7, 0)


async def test_right_on_a_topic_does_not_show_the_jobs_of_the_group_with_its_name():
    jobs = AuthorizedJobsService(Service(), Cluster("all topic open").authorizer)

    with pytest.raises(GroupAuthorizationError):
        await jobs.history("open", "open")


async def test_changing_scheduled_records_needs_write_on_the_internal_topic():
    cluster = Cluster("all topic open")
    jobs = AuthorizedJobsService(Service(change_scheduled=lambda *_: "done"), cluster.authorizer)

    with pytest.raises(FORBIDDEN, match=f"may not write the topic {SCHEDULED_RECORDS}"):
        await jobs.change_scheduled("open", JobAction.CANCEL, [], 0)
    cluster.grant("all topic open", f"write topic {SCHEDULED_RECORDS}")

    assert await jobs.change_scheduled("open", JobAction.CANCEL, [], 0) == "done"


def test_rejection_that_no_rule_can_lift_does_not_recommend_a_rule():
    authorizer = Cluster("all topic __").authorizer

    assert str(authorizer.refusal_of_topic(Operation.READ, SCHEDULED_RECORDS)) == (
        f"User:ann may not read the topic {SCHEDULED_RECORDS}, which holds records for other "
        "topics; only super.users may"
    )


# --- Topics ---


@pytest.mark.parametrize(
    ("rights", "topic", "expected"),
    [
        (["delete topic web"], "web", "deleted"),
        (["delete topic web"], "web-missing", "deleted"),
        (["describe topic web"], "web", "may not delete the topic web"),
        (["describe topic web"], "web-missing", "there is no topic 'web-missing'"),
        ([], "web", "may not delete the topic web"),
        ([], "web-missing", "may not delete the topic web-missing"),
        (["all topic web", "no describe topic web"], "web", "may not describe the topic web"),
        (["all topic web", "no describe topic web"], 0, "may not describe the topic with the id"),
    ],
)
async def test_deletion_reveals_whether_a_topic_exists_only_with_describe(rights, topic, expected):
    cluster = Cluster(*rights, topics=["web"])
    inner = Service(delete_topics=lambda topics, **_: ["deleted"] * len(topics))

    (result,) = await AuthorizedTopicsService(inner, cluster.authorizer, cluster).delete_topics(
        [topic]
    )

    assert expected in str(result)


async def test_creation_by_the_right_on_the_cluster_is_logged_with_its_topic(events):  # noqa: F811
    cluster = Cluster("create cluster")
    inner = Service(create_topics=lambda topics, **_: topics)

    await AuthorizedTopicsService(inner, cluster.authorizer, cluster).create_topics(
        [SimpleNamespace(name="web", configs={})], validate_only=False, timeout_ms=0
    )

    logged = [(each["operation"], each["resource"]) for each in events("access.change_allowed")]
    assert logged == [("create", "topic web")]


@pytest.mark.parametrize(
    ("right", "topic", "expected"),
    [
        ("create cluster", "web", "created: True"),
        ("create topic web", "web", "created: True"),
        ("alter cluster", "web", "may not create the topic web"),
        ("alter_configs topic web", "web", "may not create the topic web"),
        ("alter cluster", "__consumer_offsets", "created: False"),
    ],
)
async def test_missing_topic_is_forbidden_only_if_the_right_to_create_it_is_the_cause(
    right, topic, expected
):
    def find_topics(names, *, allow_auto_creation):
        return [(names[0], UnknownTopicOrPartitionError(f"created: {allow_auto_creation}"))]

    authorizer = Cluster(right, f"describe topic {topic}").authorizer
    service = AuthorizedClusterService(
        Service(find_topics=find_topics), authorizer, auto_create_topics=True
    )

    ((_, error),) = await service.find_topics([topic], allow_auto_creation=True)

    assert expected in str(error)


def test_image_counts_only_the_topics_that_may_be_described():
    cluster = Cluster("describe topic open", topics=["open", "secret"])

    assert len(AuthorizedClusterService(cluster, cluster.authorizer).image.topics) == 1


@pytest.mark.extended
def test_images_of_only_the_latest_callers_are_kept():
    cluster = Cluster()
    service = AuthorizedClusterService(cluster, cluster.authorizer)

    def image_of(number):
        CALLER.set(Caller(f"User:{number}", ""))
        return service.image

    images = [image_of(number) for number in range(10_001)]

    assert [image_of(number) is images[number] for number in (10_000, 9_500, 0)] == [
        True,
        True,
        False,
    ]


# --- Rules ---


def access(submit):
    cluster, controller = Cluster("alter cluster"), Service(submit=submit)
    return BrokerAccessService(controller, cluster, cluster.authorizer), controller.calls


async def test_rule_that_two_filters_delete_is_logged_once(events):  # noqa: F811
    deleted = rule_of("read topic web")
    service, _ = access(lambda *_, **__: [AclResult(acls=(deleted,))] * 2)

    await service.delete_acls([AclFilter()] * 2)

    assert [each["change"] for each in events("access.changed")] == [f"deleted the rule: {deleted}"]


def test_broker_without_an_authorizer_reports_that_rules_are_disabled():
    service = BrokerAccessService(None, Cluster(), None)

    assert (service.is_enforced, access(None)[0].is_enforced) == (False, True)
    with pytest.raises(SecurityDisabledError, match=r"set authorizer\.enable=true"):
        service.list_acls(AclFilter())
