"""``ottla up --archive`` checks its store, sets defaults for topics, and is remembered."""

from uuid import uuid4

import pytest

from ottla.cli.failure import CommandError
from ottla.cli.server.archive import archive_defaults, archive_line, check_location
from ottla.cli.server.local_cluster_plan import UP_DEFAULTS, Wanted, plan_cluster
from ottla.cli.server.options import Sources, load
from ottla.common.config.brokers.sources import Found
from ottla.model.errors import InvalidConfigError
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE, MetaProperties


def planned(data, flag=None, **settings):
    found = [Found(key.replace("_", "."), value, "--set") for key, value in settings.items()]
    sources = Sources(None, found, data)
    defaults = UP_DEFAULTS + archive_defaults(flag, load(sources))
    ports = {"grpc_port": 0, "kafka_port": 0, "http_port": 0}
    return plan_cluster(Wanted(count=3, sources=sources, defaults=defaults, **ports))


def test_without_the_flag_topics_may_enable_an_archive_beside_the_data(tmp_path):
    plan = planned(tmp_path)

    assert plan.brokers[2].settings["archive.location"] == str(tmp_path / "archive")
    assert plan.brokers[2].settings["archive.embedded"] == "true"
    assert "log.remote.storage.enable" not in plan.brokers[2].settings
    assert (archive_line(plan.common), list(tmp_path.iterdir())) == ("", [])


def of_one_broker(key, value, *, data=None, flag=None):
    config = load(Sources(None, [Found(key, value, "--set")], data))
    return {found.key: found.text for found in archive_defaults(flag, config)}


def test_a_linked_default_directory_is_not_embedded(tmp_path):
    (tmp_path / "archive").symlink_to(tmp_path / "large")

    assert planned(tmp_path).brokers[0].settings["archive.embedded"] == "false"


def test_there_is_no_default_archive_outside_a_configured_data_directory(tmp_path):
    assert of_one_broker("log.dir", str(tmp_path / "volume")) == {}


@pytest.mark.parametrize(
    ("key", "value"), [("voters", "0@a:1,1@b:1,2@c:1"), ("bootstrap.servers", "b:1")]
)
def test_there_is_no_default_archive_that_other_machines_could_not_read(tmp_path, key, value):
    assert of_one_broker(f"controller.quorum.{key}", value, data=tmp_path) == {}


@pytest.mark.extended
def test_the_flag_is_remembered_within_a_configured_data_directory(tmp_path):
    of_one_broker("log.dir", str(tmp_path / "volume"), flag=str(tmp_path / "store"))
    (tmp_path / "other").mkdir()
    moved = (tmp_path / "volume").rename(tmp_path / "other" / "volume")

    assert of_one_broker("log.dir", str(moved))["archive.location"] == str(tmp_path / "store")


def test_the_check_of_a_store_has_a_deadline(tmp_path):
    with pytest.raises(CommandError, match="did not complete a write within 0 s"):
        check_location(str(tmp_path), str(tmp_path), tmp_path, timeout_s=0)


def test_the_flag_archives_all_topics_and_later_runs_remember_it(tmp_path):
    first = planned(tmp_path / "data", str(tmp_path / "store"))

    later = planned(tmp_path / "data", log_local_retention_ms="3600000")

    for plan in (first, later):
        assert plan.brokers[2].settings["archive.location"] == str(tmp_path / "store")
        assert plan.brokers[2].settings["log.remote.storage.enable"] == "true"
    assert "1.1 GB or 1 h per partition; records expire after 7 d" in archive_line(later.common)


@pytest.mark.extended
def test_an_archive_within_the_data_directory_moves_with_it(tmp_path):
    planned(tmp_path / "data", str(tmp_path / "data" / "old"))
    moved = (tmp_path / "data").rename(tmp_path / "moved")

    assert planned(moved).brokers[0].settings["archive.location"] == str(moved / "old")


@pytest.mark.extended
def test_a_store_that_cannot_be_written_is_rejected_and_not_remembered(tmp_path):
    (tmp_path / "file").touch()

    with pytest.raises(CommandError, match=r"cannot use the archive: .*file"):
        planned(tmp_path / "data", str(tmp_path / "file"))
    assert not (tmp_path / "data").exists()


def store_cluster_id(data):
    meta = MetaProperties(cluster_id="shop", node_id=0, directory_id=uuid4())
    (data / "broker-0").mkdir()
    (data / "broker-0" / META_PROPERTIES_FILE).write_bytes(meta.encode())


@pytest.mark.parametrize(
    "remedy",
    [
        lambda data: (data / "large" / "shop-1").mkdir(),
        lambda data: (data / "archive-location").unlink(),
    ],
    ids=["copied", "abandoned"],
)
@pytest.mark.slow
def test_a_new_location_is_rejected_while_the_old_one_cannot_be_read(tmp_path, remedy):
    store_cluster_id(tmp_path)
    (tmp_path / "archive-location").write_text("./loop\n")
    (tmp_path / "loop").symlink_to("loop")

    with pytest.raises(CommandError, match=r"may be in .*loop, which cannot be read"):
        planned(tmp_path, str(tmp_path / "large"))
    remedy(tmp_path)

    assert planned(tmp_path, str(tmp_path / "large")).brokers


@pytest.mark.extended
def test_a_new_location_is_rejected_until_it_has_the_clusters_archive(tmp_path):
    store_cluster_id(tmp_path)
    (tmp_path / "archive" / "shop-1").mkdir(parents=True)

    with pytest.raises(CommandError, match="large lacks it; copy shop-1/ there first"):
        planned(tmp_path, str(tmp_path / "large"))
    (tmp_path / "large" / "shop-1").mkdir()

    assert planned(tmp_path, str(tmp_path / "large")).brokers


def test_a_key_in_the_url_is_rejected_without_being_shown(tmp_path):
    with pytest.raises(InvalidConfigError) as raised:
        planned(tmp_path, "s3://key:secret@bucket/path")

    assert "secret" not in str(raised.value)


def test_the_flag_and_the_setting_cannot_be_combined(tmp_path):
    with pytest.raises(CommandError, match="cannot be combined"):
        planned(tmp_path, "one", archive_location="/other")
