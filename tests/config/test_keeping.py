"""Of a broker's own value and that of most machines, the one that keeps more applies."""

from __future__ import annotations

import pytest

from ottla.config.keeping import KEEPING_ALL, confirmed_settings, keeping_settings
from ottla.config.settings import SETTINGS


def confirmed(key, own, *peers):
    """Return the value that replaces ``own``, if any; ``None`` stands for the default."""
    votes = [{} if each is None else {key: each} for each in (own, *peers)]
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
    ],
)
def test_a_value_that_the_majority_shares_or_that_keeps_more_stays(key, own, peers):
    assert confirmed(key, own, *peers) is None


def test_a_value_that_this_version_cannot_read_confirms_nothing():
    assert confirmed("log.retention.ms", "1000", "a fortnight") == "-1"


@pytest.mark.parametrize("key", KEEPING_ALL)
def test_the_values_before_a_confirmation_are_valid_and_keep_at_least_the_default(key):
    assert SETTINGS[key].canonical(KEEPING_ALL[key]) == KEEPING_ALL[key]
    assert confirmed(key, KEEPING_ALL[key], None, None) is None


def test_only_settings_that_delete_are_sent_to_peers():
    values = {"log.retention.ms": "5", "ssl.key.location": "/etc/key.pem"}
    assert keeping_settings(values) == {"log.retention.ms": "5"}
