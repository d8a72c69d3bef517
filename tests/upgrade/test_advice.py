"""Everything that an unfinished upgrade blocks recommends the command that unblocks it."""

import grpc
import pytest

from ottla.client import ConfigChange, ConfigResource
from ottla.client.blocking import Admin
from ottla.model.errors import OttlaError
from ottla.model.metadata_levels import FIRST_LEVEL, LATEST_LEVEL
from ottla.v1.share_groups_pb2 import ShareHeartbeatRequest
from ottla.v1.share_groups_pb2_grpc import ShareGroupsStub
from tests.advice.conftest import user  # noqa: F401 -- a fixture
from tests.registry.served import call
from tests.upgrade.release import RELEASES
from tests.upgrade.versions import NEW, Version, cluster_of

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(300)]

FIRST = [each for each in RELEASES if each.metadata_level == FIRST_LEVEL]
SECOND = [each for each in RELEASES if each.metadata_level == FIRST_LEVEL + 1]
BELOW_LATEST = [each for each in RELEASES if each.metadata_level < LATEST_LEVEL]


def set_group_setting(bootstrap, key="consumer.session.timeout.ms"):
    with Admin(bootstrap) as admin:
        change = ConfigChange(key, "50000")
        admin.alter_configs({ConfigResource.group("readers"): [change]})


@pytest.mark.parametrize("release", FIRST, indirect=True, ids=str)
def test_finishing_the_upgrade_unblocks_new_features(release, user, tmp_path):  # noqa: F811
    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        upgrade(cluster.brokers[0])
        user.connect_to(cluster.bootstrap)
        user.set_variable("OTTLA_NEW_PASSWORD", "secret")
        add_user = ("user", "add", "ann")
        set_quota = ("quota", "set", "--topic-prefix", "web", "producer_byte_rate=1000")
        describe = ("transaction", "describe", "pay")
        user.run("topic", "create", "large", "--config", "max.message.bytes=10000000")
        (tmp_path / "record").write_text("x" * 9_000_000)
        produce = ("produce", "large", tmp_path / "record")
        (tmp_path / "line").write_text("x")
        schedule = ("produce", "large", tmp_path / "line", "--delay", "1s")
        with pytest.raises(OttlaError) as blocked:
            set_group_setting(cluster.bootstrap)

        first, *others = (
            user.copy(
                "health/cluster_checks.py", "cluster finish-upgrade", user.finding("metadata level")
            ),
            user.copy(
                "cli/cluster/status_output.py",
                "cluster finish-upgrade",
                user.at_terminal("cluster", "status"),
            ),
            user.copy(
                "controller/access.py", "cluster finish-upgrade", user.run(*add_user, status=1)
            ),
            user.copy(
                "controller/quotas.py", "cluster finish-upgrade", user.run(*set_quota, status=1)
            ),
            user.copy("controller/group_configs.py", "cluster finish-upgrade", str(blocked.value)),
            user.copy(
                "cluster/coordination/transactions/service.py",
                "cluster finish-upgrade",
                user.run(*describe, status=1),
            ),
            user.copy(
                "record/validation.py", "cluster finish-upgrade", user.run(*produce, status=1)
            ),
            user.copy(
                "cluster/coordination/scheduling/scheduler.py",
                "cluster finish-upgrade",
                user.run(*schedule, status=1),
            ),
        )
        assert all(each == first for each in others)
        user.run(*first, "--yes")

        assert user.finding("metadata level") is None
        user.run(*add_user)
        user.run(*set_quota)
        user.run(*produce)
        assert "scheduled: 1" in user.run(*schedule)
        set_group_setting(cluster.bootstrap)
        assert "finish-upgrade" not in user.run(*describe, status=1)


@pytest.mark.parametrize("release", BELOW_LATEST[-1:], indirect=True, ids=str)
def test_finishing_the_upgrade_ends_its_finding(release, user, tmp_path):  # noqa: F811
    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        upgrade(cluster.brokers[0])
        user.connect_to(cluster.bootstrap)

        with user.resolving(
            "health/cluster_checks.py:check_versions", "cluster finish-upgrade", "metadata level"
        ) as advice:
            assert "cannot be downgraded" in advice.remedy
            advice.follow("--yes")


def upgrade(broker):
    broker.stop()
    broker.launcher = NEW.launch
    broker.start()


@pytest.mark.parametrize("release", SECOND, indirect=True, ids=str)
def test_exposed_broker_and_lost_old_broker_have_remedies(release, user, tmp_path):  # noqa: F811
    with cluster_of(Version.of(release), release, 2, tmp_path) as cluster:
        voter, lost = cluster.brokers
        lost.stop()
        upgrade(voter)
        user.connect_to(voter.grpc_address)
        exposed = user.run("cluster", "status")
        remedy = user.follow("cli/cluster/status_output.py", "doctor", exposed, status=1)
        assert "inter.broker.secret.location" in remedy
        blocked = user.run("cluster", "finish-upgrade", "--yes", status=1)
        with Admin(voter.grpc_address) as admin, pytest.raises(OttlaError) as rejected:
            admin.raise_metadata_level(LATEST_LEVEL)
        command = user.copy("client/admin/cluster.py", "cluster remove", blocked)
        assert command == user.copy("controller/features.py", "cluster remove", str(rejected.value))

        user.run(*command, 1)

        user.run("cluster", "finish-upgrade", "--yes")


@pytest.mark.parametrize("release", SECOND, indirect=True, ids=str)
def test_finishing_the_upgrade_unblocks_share_groups(release, user, tmp_path):  # noqa: F811
    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        upgrade(cluster.brokers[0])
        user.connect_to(cluster.bootstrap)
        user.run("group", "describe", "jobs", status=1)  # creates the coordinator's topic
        with pytest.raises(OttlaError, match="share group settings need"):
            set_group_setting(cluster.bootstrap, "share.session.timeout.ms")
        with grpc.insecure_channel(cluster.brokers[0].grpc_address) as channel:
            heartbeat = ShareGroupsStub(channel).Heartbeat
            join = ShareHeartbeatRequest(group_id="jobs", member_id="a", topics=["jobs"])
            with pytest.raises(grpc.RpcError) as blocked:
                heartbeat(join, timeout=10)
            advice = blocked.value.details()

            user.run(
                *user.copy("coordinator/share/serving.py", "cluster finish-upgrade", advice),
                "--yes",
            )

            assert heartbeat(join, timeout=10).member_epoch > 0
        set_group_setting(cluster.bootstrap, "share.session.timeout.ms")


@pytest.mark.parametrize("release", SECOND, indirect=True, ids=str)
def test_finishing_the_upgrade_unblocks_schemas(release, user, tmp_path):  # noqa: F811
    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        (broker,) = cluster.brokers
        upgrade(broker)
        user.connect_to(cluster.bootstrap)
        register = (broker, "/subjects/orders-value/versions", {"schema": '"int"'})
        create = ("topic", "create", "orders", "--config", "schema.id.required=value")
        assert call(broker, "/subjects") == (200, [])
        blocked = call(*register)[1]["message"]
        command = user.copy("controller/schemas.py", "cluster finish-upgrade", blocked)
        assert command == user.copy(
            "controller/topics.py", "cluster finish-upgrade", user.run(*create, status=1)
        )

        user.run(*command, "--yes")

        assert call(*register)[1]["id"] == 1
        user.run(*create)


@pytest.mark.parametrize("release", SECOND, indirect=True, ids=str)
def test_finishing_the_upgrade_unblocks_changes_of_the_voters(release, user, tmp_path):  # noqa: F811
    with cluster_of(Version.of(release), release, 2, tmp_path) as cluster:
        founder, observer = cluster.brokers
        upgrade(founder)
        upgrade(observer)  # last, because a restarted controller can fence it for a moment
        user.connect_to(cluster.bootstrap)
        blocked = user.run("cluster", "voters", "set", 1, status=1)

        user.run(*user.copy("controller/voters.py", "cluster finish-upgrade", blocked), "--yes")

        user.run("cluster", "voters", "set", 1)
        founder.stop()
        observer.stop()
        observer.start()
        user.run("topic", "create", "web", "--replication-factor", 1)
