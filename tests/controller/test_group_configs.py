"""Single consumer groups have settings of their own, and only those that mean something."""

import pytest

from ottla.controller.requests import (
    AlterGroupConfigs,
    ConfigChanges,
    EstablishCluster,
)
from ottla.controller.state_machine import MetadataStateMachine
from ottla.controller.topics import TopicDefaults
from ottla.model.administration import ConfigChange, ConfigOperation
from ottla.model.ids import MetadataOffset
from ottla.model.queues import COPY_RECORD, HELD_TOPICS, KEEP_UNFINISHED, OFFSET_RESET
from tests.controller.metadata import Metadata

SESSION, HEARTBEAT = "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"


@pytest.fixture
def metadata() -> Metadata:
    return Metadata()


def alter(metadata: Metadata, group_id: str = "readers", **values: str | None) -> str:
    changes = tuple(
        ConfigChange(
            key=key,
            operation=ConfigOperation.DELETE if value is None else ConfigOperation.SET,
            value=value or "",
        )
        for key, value in values.items()
    )
    wanted = ConfigChanges(name=group_id, changes=changes)
    (result,) = metadata.submit(AlterGroupConfigs(groups=(wanted,)))
    return "NONE" if result.error is None else result.error.name


def test_group_has_the_settings_that_it_was_given(metadata: Metadata) -> None:
    assert alter(metadata, **{SESSION: "50000"}) == "NONE"

    assert metadata.machine.image.group_configs == {"readers": {SESSION: "50000"}}


def test_group_without_settings_is_forgotten(metadata: Metadata) -> None:
    alter(metadata, **{SESSION: "50000"})
    alter(metadata, **{SESSION: None})

    assert metadata.machine.image.group_configs == {}


def test_settings_are_in_a_snapshot(metadata: Metadata) -> None:
    alter(metadata, **{SESSION: "50000"})
    other = MetadataStateMachine()

    other.restore(MetadataOffset(99), metadata.machine.snapshot())

    assert other.image.group_configs == {"readers": {SESSION: "50000"}}


@pytest.mark.parametrize(
    "values",
    [{"share.session.timeout.ms": "1"}, {SESSION: "soon"}, {SESSION: "0"}, {SESSION: "5000"}],
)
def test_setting_that_cannot_be_kept_is_refused(metadata: Metadata, values: dict[str, str]) -> None:
    assert alter(metadata, **values) == "INVALID_CONFIG"


def test_settings_are_looked_at_together(metadata: Metadata) -> None:
    alter(metadata, **{SESSION: "6000"})

    assert alter(metadata, **{HEARTBEAT: "7000"}) == "INVALID_CONFIG"


def test_settings_of_all_groups_count_where_a_group_has_none() -> None:
    of_all = {"group.consumer.session.timeout.ms": "10000"}
    metadata = Metadata(defaults=TopicDefaults(broker_configs=of_all))

    assert alter(metadata, **{HEARTBEAT: "10000"}) == "INVALID_CONFIG"


def test_group_needs_a_name(metadata: Metadata) -> None:
    assert alter(metadata, "", **{SESSION: "50000"}) == "INVALID_GROUP_ID"


@pytest.mark.parametrize(
    ("key", "value", "stored"),
    [
        ("share.record.lock.duration.ms", "43200000", "43200000"),
        ("share.auto.offset.reset", "Earliest", "earliest"),
        ("share.auto.offset.reset", "by_duration:p1dt2h", "by_duration:P1DT2H"),
        ("errors.deadletterqueue.topic.name", " dlq.jobs", "dlq.jobs"),
    ],
)
def test_share_setting_is_stored_in_canonical_form(metadata, key, value, stored):
    assert alter(metadata, **{key: value}) == "NONE"

    assert metadata.machine.image.group_configs == {"readers": {key: stored}}


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("share.record.lock.duration.ms", "43200001"),
        ("share.record.lock.duration.ms", "999"),
        ("share.heartbeat.interval.ms", "45000"),
        ("share.auto.offset.reset", "none"),
        ("share.auto.offset.reset", "by_duration:PT"),
        ("share.auto.offset.reset", "by_duration:-PT1H"),
        ("share.max.size", "10"),
        ("errors.deadletterqueue.topic.name", "payments"),
        ("errors.deadletterqueue.topic.name", "dlq.a b"),
    ],
)
def test_invalid_share_setting_is_rejected(metadata, key, value):
    assert alter(metadata, **{key: value}) == "INVALID_CONFIG"


@pytest.mark.parametrize(
    ("name", "own", "expected"),
    [
        ("jobs", {COPY_RECORD: "true"}, "true"),
        ("jobs", {COPY_RECORD: "true", KEEP_UNFINISHED: "false"}, "false"),
        ("jobs", {}, None),
        ("reads-another-topic", {COPY_RECORD: "true"}, None),
    ],
)
def test_migration_protects_the_queues_that_have_made_no_choice(
    name: str, own: dict[str, str], expected: str | None
) -> None:
    metadata = Metadata(of_first_version=True)
    metadata.start(1)
    metadata.create("jobs")
    assert alter(metadata, name, **{OFFSET_RESET: "earliest"}, **own) == "NONE"

    metadata.submit(EstablishCluster(cluster_id="ignored"))

    assert metadata.machine.image.group_configs[name].get(KEEP_UNFINISHED) == expected


def test_topics_that_keep_the_jobs_of_a_group_are_added_one_by_one(metadata: Metadata) -> None:
    for topic in ("web", "logs", "web"):
        change = ConfigChange(HELD_TOPICS, topic, ConfigOperation.APPEND)
        metadata.submit(AlterGroupConfigs(groups=(ConfigChanges(name="g", changes=(change,)),)))

    assert metadata.machine.image.group_configs == {"g": {HELD_TOPICS: "web,logs"}}
