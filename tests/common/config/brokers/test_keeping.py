"""Of a broker's own value and that of most machines, the one that keeps more applies."""

import re

import pytest

from ottla.cluster.quorum.agreement.settings import ConfirmedSettings
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.common.config.brokers.keeping import DELETING, confirmed_settings, keeping_settings
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.config.deletion import OLDEST_RELEASE
from ottla.controller.agreement import Electorate


def confirmed(key, own, *peers):
    """Return the value that replaces ``own``, if any; ``None`` stands for the default."""
    votes = [keeping_settings({} if each is None else {key: each}) for each in (own, *peers)]
    return confirmed_settings(votes[0], votes).get(key)


@pytest.mark.parametrize(
    ("key", "own", "peers", "applies"),
    [
        ("log.retention.ms", "1000", [None, None], "604800000"),
        ("log.retention.ms", None, ["-1", "-1"], "-1"),
        ("log.retention.ms", "1000", ["2000", "3000"], "2000"),
        ("log.retention.ms", "1000", ["2000"], "2000"),
        ("log.retention.ms", "1000", ["1000", "2000", "2000"], "2000"),
        ("log.retention.bytes", "0", [None, None], "-1"),
        ("log.cleaner.delete.retention.ms", "0", [None, None], "86400000"),
        ("log.cleaner.min.compaction.lag.ms", None, ["5", "5"], "5"),
        ("offsets.retention.minutes", "1", [None, None], "10080"),
        ("group.share.delivery.count.limit", "1", [None, None], "5"),
        ("unclean.leader.election.enable", "true", [None, None], "false"),
        ("log.local.retention.ms", "1000", [None, None], "-2"),
        ("log.remote.storage.enable", None, ["true", "true"], "true"),
        ("log.message.timestamp.type", None, ["LogAppendTime"] * 2, "LogAppendTime"),
        ("archive.delete.delay.ms", "1000", [None, None], "300000"),
        ("clock.jump.delay.ms", "0", [None, None], "21600000"),
        ("group.share.record.lock.duration.ms", "1000", [None, None], "30000"),
        ("group.share.retry.backoff.ms", None, ["500", "500"], "500"),
        ("group.resume.at.log.start", "false", [None, None], "true"),
        ("log.disk.reserve.bytes", "999999999", [None, "5"], "268435456"),
        ("brokers.per.machine", "1000", ["2", "2"], "2"),
        ("log.cleanup.policy", "compact", [None, None], ""),
        ("log.cleanup.policy", None, ["compact", "compact"], ""),
        ("log.cleanup.policy", "compact,delete", ["compact"], "compact"),
    ],
)
def test_a_value_that_deletes_more_than_the_majority_is_replaced(key, own, peers, applies):
    assert confirmed(key, own, *peers) == applies


@pytest.mark.parametrize(
    ("key", "own", "peers"),
    [
        ("log.retention.ms", "1000", []),
        ("log.retention.ms", "1000", ["1000", None]),
        ("log.retention.ms", "-1", ["1000", "1000"]),
        ("log.retention.ms", None, [None, "1"]),
        ("unclean.leader.election.enable", "true", ["true", None]),
        ("unclean.leader.election.enable", None, ["true", "true"]),
        ("log.cleanup.policy", "compact", ["compact", None]),
        ("log.disk.reserve.bytes", "999999999", ["999999999", None]),
        ("log.disk.reserve.bytes", "5", [None, None]),
    ],
)
def test_a_value_that_the_majority_shares_or_that_keeps_more_stays(key, own, peers):
    assert confirmed(key, own, *peers) is None


def test_a_value_that_this_version_cannot_read_confirms_nothing():
    assert confirmed("log.retention.ms", "1000", "a fortnight") == "-1"


@pytest.mark.parametrize("key", DELETING)
def test_the_value_that_keeps_most_is_valid_and_never_replaced(key):
    value = DELETING[key].least_with
    assert SETTINGS[key].canonical(value) == value
    assert confirmed(key, value, None, None) is None


def test_only_settings_that_delete_are_sent_to_peers():
    vote = keeping_settings({"log.retention.ms": "5", "ssl.key.location": "/etc/key.pem"})
    assert vote.keys() & SETTINGS.keys() == {"log.retention.ms"}


def test_brokers_do_not_vote_on_settings_that_came_after_their_release():
    own = keeping_settings({"log.retention.ms": "5", "log.local.retention.ms": "5"})
    older = {"release": str(OLDEST_RELEASE - 1)}
    assert confirmed_settings(own, [own, older, older]) == {}


@pytest.mark.parametrize(("upgraded", "frees"), [(1, False), (2, True)])
def test_size_default_limits_but_deletes_nothing_while_most_brokers_are_of_0_7(upgraded, frees):
    settings = ConfirmedSettings({"log.max.topic.bytes": "1000"})
    peers = {1: settings.own if upgraded > 1 else {"release": "7"}, 2: {"release": "7"}}
    settings.count(peers, Electorate(me=0, machines={0: 0, 1: 1, 2: 2}, needed=2))

    def resolved(configs):
        return PartitionSettings.of(
            configs, broker_configs=settings.values, producer_id_expiration_ms=1
        )

    assert (resolved({}).topic_bytes_max, resolved({}).frees_for_limit) == (1000, frees)
    assert resolved({"max.topic.bytes": "1000"}).frees_for_limit


@pytest.mark.parametrize("peer", [keeping_settings({}), {"release": "7"}])
def test_larger_reserve_than_the_peers_deletes_by_theirs_without_a_warning(peer, caplog):
    settings = ConfirmedSettings({"log.disk.reserve.bytes": "999999999"})
    settings.count({1: peer, 2: peer}, Electorate(me=0, machines={0: 0, 1: 1, 2: 2}, needed=2))

    assert settings.number("log.disk.reserve.bytes") == 268435456
    assert (settings.replaced, caplog.text) == ({}, "")


def test_every_setting_whose_name_suggests_deleting_is_confirmed_or_only_sets_a_pace():
    named = {key for key in SETTINGS if re.search("retention|expiration|delete|cleanup", key)}
    assert named - DELETING.keys() == {
        "log.retention.check.interval.ms",
        "log.segment.delete.delay.ms",
        "offsets.retention.check.interval.ms",
    }
