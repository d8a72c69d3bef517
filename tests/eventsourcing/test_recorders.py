"""The recorders behave like those for SQLite, also in races and failovers, and explain misuse."""

import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest
from eventsourcing.application import Application
from eventsourcing.domain import Aggregate
from eventsourcing.persistence import (
    DataError,
    IntegrityError,
    InterfaceError,
    OperationalError,
    ProgrammingError,
    StoredEvent,
    Tracking,
)
from eventsourcing.popo import POPOTrackingRecorder
from eventsourcing.sqlite import SQLiteFactory
from eventsourcing.system import MultiThreadedRunner, ProcessApplication, System

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Keys


def event(version, key="a", state=b"{}"):
    return StoredEvent(key, version, "Changed", state)


def is_inserted(recorder, events, **options):
    with suppress(IntegrityError):
        recorder.insert_events(events, **options)
        return True
    return False


def events_topic(environment):
    return f"{environment['OTTLA_TOPIC_PREFIX']}Shop.events"


@pytest.mark.parametrize("disorder", [2, 10, 100])
def test_versions_in_any_order_are_inserted_and_selected_as_by_sqlite(factory, disorder):
    chance = random.Random(disorder)
    settings = {"SQLITE_DBNAME": ":memory:", "ORIGINATOR_ID_TYPE": "text"}
    with closing(SQLiteFactory(settings)) as sqlite:
        ours, theirs = factory.aggregate_recorder(), sqlite.aggregate_recorder()
        for step in range(150):
            events = [
                event(step + chance.randrange(disorder), chance.choice(["a", "$a"]))
                for _ in range(chance.randint(1, 3))
            ]
            query = {
                "gt": chance.choice([None, chance.randrange(step + disorder)]),
                "lte": chance.choice([None, chance.randrange(step + disorder)]),
                "desc": chance.choice([False, True]),
                "limit": chance.choice([None, 0, 1, 1, 3]),
            }

            assert is_inserted(ours, events) == is_inserted(theirs, events)
            assert ours.select_events("a", **query) == theirs.select_events("a", **query)


@pytest.mark.parametrize("kind", ["aggregate_recorder", "application_recorder"])
def test_every_recorder_rejects_a_position_that_is_already_processed(factory, kind):
    recorder = getattr(factory, kind)()

    assert is_inserted(recorder, [event(1)], tracking=Tracking("Upstream", 7))
    assert not is_inserted(recorder, [event(2)], tracking=Tracking("Upstream", 7))


def test_long_history_is_selected_whole(factory):
    recorder, events = factory.aggregate_recorder(), [event(each) for each in range(2_500)]
    recorder.insert_events(events)

    assert recorder.select_events("a") == events


@pytest.mark.smoke
def test_one_of_several_concurrent_writers_inserts_each_version(factory):
    recorders = [factory.application_recorder() for _ in range(4)]

    def insert_all(recorder):
        return sum(is_inserted(recorder, [event(each)]) for each in range(50))

    with ThreadPoolExecutor() as threads:
        assert sum(threads.map(insert_all, recorders)) == 50


def test_one_of_several_concurrent_followers_processes_each_notification(factory):
    recorders = [factory.process_recorder() for _ in range(4)]

    def process_all(recorder):
        for each in range(1, 51):
            is_inserted(recorder, [event(each, str(id(recorder)))], tracking=Tracking("up", each))

    with ThreadPoolExecutor() as threads:
        list(threads.map(process_all, recorders))

    stored = recorders[0].select_notifications(None, 1_000)
    assert [each.originator_version for each in stored] == list(range(1, 51))


def test_max_notification_id_ignores_tracking_positions(factory):
    recorder = factory.process_recorder()
    recorder.insert_tracking(Tracking("up", 1))
    assert recorder.max_notification_id() is None

    ids = recorder.insert_events([event(1)], tracking=Tracking("up", 2))
    for each in range(3, 20):
        recorder.insert_tracking(Tracking("up", each))

    assert [recorder.max_notification_id()] == ids


def test_subscription_can_begin_after_the_end(factory):
    recorder = factory.application_recorder()
    with recorder.subscribe(gt=2) as subscription:
        recorder.insert_events([event(1), event(2), event(3)])

        assert next(subscription).id == 3


class First(ProcessApplication):
    def policy(self, domain_event, processing_event):
        processing_event.collect_events(Aggregate())


class Second(First):
    pass


@pytest.mark.smoke
def test_pipeline_of_applications_processes_each_event_once(environment):
    with MultiThreadedRunner(System([[Application, First, Second]]), env=environment) as runner:
        runner.get(Application).save(*(Aggregate() for _ in range(25)))
        first, second = runner.get(First).recorder, runner.get(Second).recorder
        first.wait("Application", 25, timeout=30)
        second.wait("First", first.max_notification_id(), timeout=30)

        assert len(second.select_notifications(None, 100)) == 25


def test_application_and_subscription_continue_after_the_leader_is_killed(ottla_cluster):
    settings = {"PERSISTENCE_MODULE": "ottla.eventsourcing", "OTTLA_BOOTSTRAP": ottla_cluster.grpc}
    with Application(settings) as app, app.recorder.subscribe() as subscription:
        app.save(aggregate := Aggregate())
        assert next(subscription).originator_version == 1

        ottla_cluster.leader_of("Application.events").kill()
        aggregate.trigger_event(Aggregate.Event)
        app.save(aggregate)

        assert next(subscription).originator_version == 2
        assert app.repository.get(aggregate.id) == aggregate


@pytest.mark.parametrize(
    ("partitions", "configs", "reason"),
    [
        (2, {"key.index": "true"}, "partitions=2"),
        (1, {}, "key.index=false"),
        (1, {"key.index": "true", "cleanup.policy": "compact"}, "cleanup.policy=compact"),
        (1, {"key.index": "true", "retention.ms": "60000"}, "retention.ms=60000"),
    ],
)
def test_unsuitable_topic_is_rejected(factory, environment, partitions, configs, reason):
    with Admin(environment["OTTLA_BOOTSTRAP"]) as admin:
        admin.create_topics([NewTopic(events_topic(environment), partitions, configs=configs)])

    with pytest.raises(ProgrammingError, match=f"has {reason};"):
        factory.application_recorder()


def test_missing_topic_is_not_created_if_create_table_is_off(factory):
    factory.env["SHOP_CREATE_TABLE"] = "no"

    with pytest.raises(ProgrammingError, match=r"Shop\.events does not exist"):
        factory.application_recorder()


def test_invalid_topic_name_is_a_programming_error(factory):
    factory.env.name = "My shop"

    with pytest.raises(ProgrammingError, match="My shop"):
        factory.application_recorder()


def test_view_of_another_module_is_rejected(factory):
    with pytest.raises(ProgrammingError, match="SHOP_PERSISTENCE_MODULE"):
        factory.tracking_recorder(POPOTrackingRecorder)


def test_foreign_record_is_a_data_error(factory, environment):
    recorder = factory.application_recorder()
    with Keys(events_topic(environment), bootstrap_servers=environment["OTTLA_BOOTSTRAP"]) as keys:
        keys.put("a", b"text")

    with pytest.raises(DataError, match="offset 0 is not an event"):
        recorder.select_events("a")


def test_oversized_save_is_a_data_error_and_stores_nothing(factory):
    recorder = factory.application_recorder()

    with pytest.raises(DataError):
        recorder.insert_events([event(each, state=bytes(600_000)) for each in range(3)])

    assert recorder.max_notification_id() is None


def test_save_into_a_recreated_topic_is_an_operational_error(factory, environment):
    recorder = factory.application_recorder()
    recorder.insert_events([event(1)])
    with Admin(environment["OTTLA_BOOTSTRAP"]) as admin:
        admin.delete_topics([events_topic(environment)])
    factory.application_recorder().insert_events([event(1)])

    with pytest.raises(OperationalError):
        recorder.insert_events([event(2)])


def test_closed_application_does_not_reconnect(factory):
    recorder = factory.application_recorder()
    factory.close()

    with pytest.raises(InterfaceError):
        recorder.max_notification_id()
    with pytest.raises(InterfaceError):
        recorder.select_events("a")
