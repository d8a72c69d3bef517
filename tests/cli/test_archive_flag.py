"""``ottla up --archive`` checks its store, sets defaults for topics, and is remembered."""

import pytest

from ottla.cli.failure import CommandError
from ottla.cli.server.archive import archive_defaults, archive_line
from ottla.cli.server.local_cluster_plan import UP_DEFAULTS, Wanted, plan_cluster
from ottla.cli.server.options import Sources, load
from ottla.config.sources import Found
from ottla.model.errors import InvalidConfigError


def planned(data, flag=None, **settings):
    found = [Found(key.replace("_", "."), value, "--set") for key, value in settings.items()]
    sources = Sources(None, found, data)
    defaults = UP_DEFAULTS + archive_defaults(flag, load(sources))
    ports = {"grpc_port": 0, "kafka_port": 0, "http_port": 0}
    return plan_cluster(Wanted(count=3, sources=sources, defaults=defaults, **ports))


def test_without_the_flag_topics_may_enable_an_archive_beside_the_data(tmp_path):
    plan = planned(tmp_path)

    assert plan.brokers[2].settings["archive.location"] == str(tmp_path / "archive")
    assert "log.remote.storage.enable" not in plan.brokers[2].settings
    assert (archive_line(plan.common), list(tmp_path.iterdir())) == ("", [])


def test_the_flag_archives_all_topics_and_later_runs_remember_it(tmp_path):
    first = planned(tmp_path / "data", str(tmp_path / "store"))

    later = planned(tmp_path / "data", log_local_retention_ms="3600000")

    for plan in (first, later):
        assert plan.brokers[2].settings["archive.location"] == str(tmp_path / "store")
        assert plan.brokers[2].settings["log.remote.storage.enable"] == "true"
    assert "1.1 GB or 1 h per partition; records expire after 7 d" in archive_line(later.common)


def test_an_archive_within_the_data_directory_moves_with_it(tmp_path):
    planned(tmp_path / "data", str(tmp_path / "data" / "old"))
    moved = (tmp_path / "data").rename(tmp_path / "moved")

    assert planned(moved).brokers[0].settings["archive.location"] == str(moved / "old")


def test_a_store_that_cannot_be_written_is_rejected_and_not_remembered(tmp_path):
    (tmp_path / "file").touch()

    with pytest.raises(CommandError, match=r"cannot use the archive: .*file"):
        planned(tmp_path / "data", str(tmp_path / "file"))
    assert not (tmp_path / "data").exists()


def test_a_key_in_the_url_is_rejected_without_being_shown(tmp_path):
    with pytest.raises(InvalidConfigError) as raised:
        planned(tmp_path, "s3://key:secret@bucket/path")

    assert "secret" not in str(raised.value)


def test_the_flag_and_the_setting_cannot_be_combined(tmp_path):
    with pytest.raises(CommandError, match="cannot be combined"):
        planned(tmp_path, "one", archive_location="/other")
