"""No setting of one broker, however extreme, makes the cluster lose anything that it stores.

The cases come from the table of settings, so a new setting is tested whether or not it is declared
as one that deletes.
"""

from functools import cache

import pytest

from ottla.config import values
from ottla.config.broker_config import BadConfigurationError, broker_config
from ottla.config.broker_setting import Section
from ottla.config.settings import SETTINGS
from ottla.config.topic_setting import SettingType
from tests.simulation.odd_broker import RECORDS, USUAL, Cluster

IN_THE_GATE = {"log.max.topic.bytes=0"}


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
    usual = "s3://simulated" if key == "archive.location" else SETTINGS[key].default
    found = dict.fromkeys(nearest_accepted(key, each) for each in extremes(SETTINGS[key]))
    return [each for each in found if each != usual]


def cases():
    inert = {
        key: accepted_extremes(key) for key, it in SETTINGS.items() if it.section is Section.INERT
    }
    for name, end in (("lowest", 0), ("highest", -1)):
        settings = {key: each[end] for key, each in inert.items() if each}
        yield pytest.param(settings, id=f"{name} without effect", marks=pytest.mark.slow)
    for key in sorted(SETTINGS.keys() - inert.keys() - {"node.id"}):
        for value in accepted_extremes(key):
            name = f"{key}={value}"
            yield pytest.param(
                {key: value}, id=name, marks=() if name in IN_THE_GATE else pytest.mark.slow
            )


@cache
def usual_inventory():
    return Cluster().inventory_after({})


def test_cluster_with_equal_settings_keeps_every_kind_of_state():
    found = usual_inventory()

    for topic in ("keyed", "archived", "finished", "rejected", "slow"):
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
    assert found["jobs of retried"] == (RECORDS, 0)
    assert (found["is committed"], found["transactions"]) == (True, ["bank", "idle"])


@pytest.mark.parametrize("settings", list(cases()))
def test_extreme_setting_of_one_broker_loses_nothing(settings):
    assert Cluster().inventory_after(settings) == usual_inventory()
