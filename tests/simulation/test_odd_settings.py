"""No setting of one broker, however extreme, makes the cluster lose anything that it stores.

The cases come from the table of settings, so a new setting is tested whether or not it is declared
as one that deletes. A broker that trusts its own file shows that the losses would be noticed.
"""

from functools import cache

import pytest

from ottla.common.config.brokers import values
from ottla.common.config.brokers.broker_config import BadConfigurationError, broker_config
from ottla.common.config.brokers.broker_setting import Section
from ottla.common.config.brokers.keeping import DELETING
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.config.topic_setting import SettingType
from simulation.faults.planted.in_lifetimes import LIFETIME_FAULTS
from simulation.world import Violation
from tests.simulation.odd_broker import QUEUES, RECORDS, USUAL, Cluster

IN_THE_GATE = {"log.max.topic.bytes=0"}
SHARING_RUNS = (
    *("connections.", "diagnostics.", "http.", "listener", "max.connections", "quota."),
    *("sasl.", "socket.", "ssl."),
)
"""These neither write nor delete. Others run alone, because one could stop what another deletes."""

NOTICED = {
    "brokers.per.machine": ("1000", "finished"),
    "clock.jump.delay.ms": ("0", "daily"),
    "delete.topic.enable": ("true", "spare"),
    "group.resume.at.log.start": ("false", "has skipped"),
    "group.share.delivery.count.limit": ("1", "jobs of retried"),
    "group.share.record.lock.duration.ms": ("1000", "jobs of retried"),
    "group.share.retry.backoff.max.ms": ("0", "jobs of hasty"),
    "group.share.retry.backoff.ms": ("0", "jobs of failing"),
    "log.cleaner.delete.retention.ms": ("0", "table"),
    "log.cleaner.min.compaction.lag.ms": ("0", "history"),
    "log.cleanup.policy": ("compact", "plain"),
    "log.disk.reserve.bytes": (str(2**63 - 1), "finished"),
    "log.max.topic.bytes": ("0", "finished"),
    "log.message.timestamp.type": ("CreateTime", "lost"),
    "log.remote.delete.on.disable": ("true", "NoFalseOutOfRange"),
    "log.retention.bytes": ("0", "NothingGoesEarly"),
    "log.retention.ms": ("0", "NothingGoesEarly"),
    "offsets.retention.minutes": ("1", "offsets"),
    "producer.id.expiration.ms": ("1", "retry"),
    "transactional.id.expiration.ms": ("1", "transactions"),
    "unclean.leader.election.enable": ("true", "LeaderCompleteness"),
}
"""A value that deletes, and the entry of the inventory or the invariant that shows it."""

UNNOTICED = {
    "archive.delete.delay.ms": "removes objects of deleted records, which only a copy still needs",
    "log.local.retention.bytes": "removes local copies of records that the archive still serves",
    "log.local.retention.ms": "removes local copies of records that the archive still serves",
    "log.remote.storage.enable": "stops uploads, and the records then stay on the disks",
}


def extremes(setting):
    """Return the values that are furthest from the usual ones; 0 often means "off"."""
    kind = setting.kind.row if isinstance(setting.kind, values.TopicDefault) else setting.kind
    if setting.type is SettingType.BOOLEAN:
        return ["true", "false"]
    if setting.type is SettingType.DOUBLE:
        return ["0", "1"]
    if setting.type in {SettingType.INT, SettingType.LONG}:
        return [str(each) for each in (max(0, kind.minimum), max(1, kind.minimum), kind.maximum)]
    # Of an address, a path or a name, the only extreme is to have none.
    return ["", *getattr(kind, "words", ()), *getattr(kind, "choices", ())]


def is_accepted(key, value):
    try:
        broker_config({"log.dir": "/data", **USUAL, key: str(value)})
    except BadConfigurationError:
        return False
    return True


def nearest_accepted(key, value):
    """Approach the default until no other setting conflicts; a broker would not start before."""
    if is_accepted(key, value):
        return SETTINGS[key].canonical(value)
    if not (value.isdigit() and SETTINGS[key].default.isdigit()):
        return SETTINGS[key].default
    rejected, accepted = int(value), int(SETTINGS[key].default)
    while abs(rejected - accepted) > 1:
        middle = (rejected + accepted) // 2
        rejected, accepted = (rejected, middle) if is_accepted(key, middle) else (middle, accepted)
    return str(accepted)


def accepted_extremes(key):
    usual = (USUAL | {"archive.location": "s3://simulated"}).get(key, SETTINGS[key].default)
    found = dict.fromkeys(nearest_accepted(key, each) for each in extremes(SETTINGS[key]))
    return [each for each in found if each != usual]


def cases():
    shared = {
        key: accepted_extremes(key)
        for key, it in SETTINGS.items()
        if it.section is Section.INERT or key.startswith(SHARING_RUNS)
    }
    for number in range(max(map(len, shared.values()))):
        settings = {key: each[number] for key, each in shared.items() if number < len(each)}
        yield pytest.param(settings, id=f"shared run {number}", marks=pytest.mark.slow)
    for key in sorted(SETTINGS.keys() - shared.keys() - {"node.id"}):
        for value in accepted_extremes(key):
            name = f"{key}={value}"
            yield pytest.param(
                {key: value}, id=name, marks=() if name in IN_THE_GATE else pytest.mark.slow
            )


@cache
def usual_inventory():
    return Cluster().inventory_after({})


@pytest.mark.extended
def test_cluster_with_equal_settings_keeps_every_kind_of_state():
    found = usual_inventory()

    for topic in ("history", "daily", "keyed", "archived", "unarchived", *QUEUES):
        assert len(found[topic]) == RECORDS, topic
    assert (len(found["plain"]), found["retry"]) == (RECORDS + 1, RECORDS)
    assert found["table"][b"0"] is None
    assert [found[f"jobs of {name}"] for name in ("finished", "rejected", "slow")] == [
        (0, 0),
        (0, RECORDS),
        (RECORDS, 0),
    ]
    assert (len(found["reminders"]), found["scheduled"]) == (2, 2)
    assert [each.offset for each in found["offsets"].values()] == [3]
    assert {found[f"jobs of {name}"] for name in ("retried", "failing", "hasty")} == {(RECORDS, 0)}
    assert (found["spare"], found["lost"], found["has skipped"]) == ([], [], False)
    assert (found["is committed"], found["transactions"]) == (True, ["bank", "idle"])


@pytest.mark.extended
@pytest.mark.parametrize("settings", list(cases()))
def test_extreme_setting_of_one_broker_loses_nothing(settings):
    assert Cluster().inventory_after(settings) == usual_inventory()


def signs_of_loss_without_confirmation(settings):
    cluster = Cluster(LIFETIME_FAULTS["own-settings"].profile.machinery)
    try:
        found = cluster.inventory_after(settings)
    except Violation as violation:
        return [violation.invariant]
    return [name for name, usual in usual_inventory().items() if found.get(name) != usual]


@pytest.mark.slow
@pytest.mark.parametrize("key", sorted(DELETING.keys() - UNNOTICED.keys()))
def test_loss_is_noticed_if_a_broker_trusts_its_own_value(key):
    value, sign = NOTICED[key]

    assert value in accepted_extremes(key)
    assert sign in signs_of_loss_without_confirmation({key: value})


@pytest.mark.slow
def test_broker_that_trusts_the_usual_values_loses_nothing():
    assert signs_of_loss_without_confirmation({}) == []


def test_every_setting_that_deletes_is_noticed_or_has_a_reason():
    assert sorted([*NOTICED, *UNNOTICED]) == sorted(DELETING)
