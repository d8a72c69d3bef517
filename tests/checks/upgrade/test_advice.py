"""The commands that an unfinished upgrade recommends do finish it.

The brokers are those of the latest release, on the data of the release before it.
"""

import pytest

from ottla.client.blocking import Admin
from ottla.common.config.topic_settings import MAX_TOPIC_BYTES, TOPIC_SETTINGS
from ottla.controller.erasures import reached_topics
from ottla.controller.requests import AlterGroupConfigs, ConfigChanges, CreateAcls
from ottla.model.administration import ConfigChange, ConfigOperation
from ottla.model.errors import OttlaError
from ottla.model.image import ClusterImage
from ottla.model.queues import HELD_TOPICS
from ottla.model.replacing import replace
from ottla.testing.broker_process import BrokerDidNotStartError
from tests.checks.upgrade.release import LATEST
from tests.checks.upgrade.samples import Sample, archive_settings, releases_with
from tests.checks.upgrade.versions import NEW
from tests.controller.metadata import Metadata
from tests.controller.test_access import READ
from tests.integration.advice.conftest import user  # noqa: F401 -- a fixture
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(300)]

*_, PREVIOUS, _ = releases_with("archive")

AS_PREVIOUS = f"""
import ottla, ottla.model.metadata_levels as levels
ottla.__version__, levels.LATEST_LEVEL = "{PREVIOUS}", {LATEST.metadata_level - 1}
"""
"""Makes a broker register as one of that release."""


@pytest.fixture
def sample(tmp_path):
    return Sample.unpack(PREVIOUS, "archive", tmp_path / "sample")


def rejection_of_held_topics():
    metadata = Metadata(of_first_version=True)
    change = ConfigChange(HELD_TOPICS, "web", ConfigOperation.APPEND)
    wanted = ConfigChanges(name="workers", changes=(change,))
    (result,) = metadata.submit(AlterGroupConfigs(groups=(wanted,)))
    return str(result.error)


def rejection_of_a_network():
    rule = READ._replace(host="10.0.0.0/8")
    (result,) = Metadata(of_first_version=True).submit(CreateAcls(acls=(rule,)))
    return str(result.error)


def test_finishing_the_upgrade_ends_its_finding(old, sample, user):  # noqa: F811
    cluster = sample.cluster(old)
    cluster.settings |= archive_settings(sample.folder)
    with cluster:
        user.connect_to(cluster.bootstrap)
        status = user.at_terminal("cluster", "status")
        command = user.copy("cli/cluster/status_output.py", "cluster finish-upgrade", status)
        new = replace(TOPIC_SETTINGS[MAX_TOPIC_BYTES], metadata_level=LATEST.metadata_level)
        with pytest.raises(OttlaError) as early:
            new.check_level({new.key: "1"}, sample.level)
        blocked = str(early.value)
        assert command == user.copy("model/metadata_levels.py", "cluster finish-upgrade", blocked)
        with pytest.raises(OttlaError) as early:
            reached_topics(ClusterImage(cluster_id="", metadata_level=sample.level), ["web"])
        blocked = str(early.value)
        assert command == user.copy("model/metadata_levels.py", "cluster finish-upgrade", blocked)
        blocked = rejection_of_held_topics()
        assert command == user.copy("model/metadata_levels.py", "cluster finish-upgrade", blocked)

        blocked = rejection_of_a_network()
        assert command == user.copy("model/metadata_levels.py", "cluster finish-upgrade", blocked)

        with user.resolving(
            "tools/health/cluster_checks.py:check_versions",
            "cluster finish-upgrade",
            "metadata level",
        ) as advice:
            assert "cannot be downgraded" in advice.remedy
            assert advice.arguments()[:2] == command[:2]
            advice.follow("--yes")


def test_lost_old_broker_is_removed(old, sample, user):  # noqa: F811
    cluster = sample.cluster(old, size=2)
    cluster.later = 1
    with cluster:
        voter, lost = cluster.brokers
        lost.launcher = sample.launcher(old, AS_PREVIOUS)
        lost.start().stop()
        with Admin(voter.grpc_address) as admin:
            wait_until(lambda: any(each.is_fenced for each in admin.describe_cluster().brokers))
        user.connect_to(voter.grpc_address)
        blocked = user.run("cluster", "finish-upgrade", "--yes", status=1)
        with Admin(voter.grpc_address) as admin, pytest.raises(OttlaError) as rejected:
            admin.raise_metadata_level(LATEST.metadata_level)
        command = user.copy("client/admin/cluster.py", "cluster remove", blocked)
        assert command == user.copy("controller/features.py", "cluster remove", str(rejected.value))

        user.run(*command, 1)

        user.run("cluster", "finish-upgrade", "--yes")


def test_broker_starts_once_the_previous_upgrade_is_finished(old, sample, user):  # noqa: F811
    with sample.cluster(old, size=2) as cluster:
        voter, upgraded = cluster.brokers
        upgraded.stop()
        upgraded.launcher = sample.launcher(NEW)
        with pytest.raises(BrokerDidNotStartError) as rejected:
            upgraded.start()
        user.connect_to(voter.grpc_address)

        user.follow(
            "cluster/quorum/controller/migration.py",
            "cluster finish-upgrade",
            str(rejected.value),
            "--yes",
        )

        upgraded.start()
