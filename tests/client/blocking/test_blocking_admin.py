"""The blocking admin client gets the responses of a whole broker."""

import pytest

from ottla.client import TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.client.loop_thread import LoopThread
from ottla.model import errors
from ottla.model.moves import MoveGoal, MoveGoalKind
from tests.broker.grpc.running_broker import RunningBroker

pytestmark = pytest.mark.slow

WEB = TopicPartition("web", 0)


@pytest.fixture(scope="module")
def bootstrap():
    running, thread = RunningBroker(offsets__topic__num__partitions="1"), LoopThread.acquire()
    thread.call(running.start())
    thread.call(running.create_topic("web", partitions=1))
    yield str(running.broker.grpc_address)
    thread.call(running.end())
    thread.release()


@pytest.fixture
def admin(bootstrap):
    with Admin(bootstrap) as connected:
        yield connected


def test_paused_client_connects_again_when_it_is_used(admin):
    admin.pause()

    assert "web" in admin.list_topics()


def test_jobs_are_described_cancelled_and_purged(admin, bootstrap):
    admin.create_queue("mails", partitions=1)
    with Producer(bootstrap) as producer:
        for number in range(3):
            producer.send("mails", b"%d" % number)
    first = admin.list_jobs("mails", "waiting").jobs[0]

    assert admin.describe_job("mails", first.id).value == b"0"
    assert (admin.cancel_jobs("mails", [first.id]), admin.purge_queue("mails")) == (1, 2)
    assert (admin.count_scheduled("mails"), admin.job_history("mails")) == (0, [])


def test_deleted_queue_can_keep_its_topic(admin):
    admin.create_queue("reports")
    assert "reports" in admin.list_queues()

    admin.delete_queue("reports", keep_topic=True)

    assert ("reports" in admin.list_queues(), "reports" in admin.list_topics()) == (False, True)


def test_group_is_described_and_deleted(admin):
    admin.alter_group_offsets("old", {WEB: 0})
    assert admin.describe_group("old").group_id == "old"

    admin.delete_group("old")

    with pytest.raises(errors.GroupIdNotFoundError):
        admin.describe_group("old")


def test_offsets_of_a_group_are_deleted(admin):
    admin.alter_group_offsets("readers", {WEB: 0})

    admin.delete_group_offsets("readers", [WEB])

    assert admin.group_offsets("readers", [WEB]) == {WEB: None}


@pytest.mark.parametrize("group", ["static", "missing"])
def test_removal_of_an_unknown_static_member_fails_with_its_instance_id(admin, group):
    admin.alter_group_offsets("static", {WEB: 0})

    with pytest.raises(errors.UnknownMemberIdError, match="'nobody'"):
        admin.remove_group_members(group, ["nobody"])


def test_time_of_a_record_is_found_by_its_offset(admin, bootstrap):
    with Producer(bootstrap) as producer:
        sent = producer.send_and_wait("web", b"x")

    assert admin.times_written({WEB: sent.offset}) == {WEB: sent.timestamp_ms}


def test_aborted_transaction_cannot_be_committed(admin, bootstrap):
    with Producer(bootstrap, transactional_id="bank") as producer:
        producer.begin_transaction()
        producer.send_and_wait("web", b"x")

        admin.abort_transaction("bank")

        with pytest.raises(errors.ProducerFencedError):
            producer.commit_transaction()


def test_deleted_user_is_no_longer_listed(admin):
    admin.set_password("ada", "a long password")

    admin.delete_user("ada")

    assert admin.list_users() == {}


def test_only_voter_stays(admin):
    assert admin.add_voter(0) == admin.set_voters([0]) == [0]
    with pytest.raises(errors.RefusedError):
        admin.remove_voter(0)


def test_single_broker_has_nothing_to_move(admin):
    admin.set_replication_factor("web", 1)
    admin.start_moves(MoveGoal(MoveGoalKind.REPLICATION_FACTOR, topic="web", replication_factor=1))
    admin.cancel_moves()

    assert (admin.plan_rebalancing(), list(admin.describe_moves().goals)) == ([], [])


def test_recent_changes_include_a_new_topic(admin):
    assert "web" in str(admin.list_recent_changes(0))


def test_registry_url_is_one_of_the_urls(admin):
    assert admin.schema_registry_url() == next(iter(admin.schema_registry_urls()), None)
