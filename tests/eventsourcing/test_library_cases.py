"""The persistence module passes the test cases that the package `eventsourcing` ships."""

from uuid import uuid4

import pytest
from eventsourcing.persistence import StoredEvent
from eventsourcing.tests import application, persistence, projection
from eventsourcing.utils import Environment

from ottla.eventsourcing import (
    OttlaAggregateRecorder,
    OttlaApplicationRecorder,
    OttlaFactory,
    OttlaProcessRecorder,
    OttlaTrackingRecorder,
)


@pytest.fixture(autouse=True)
def _configure(request, environment, factory, monkeypatch):
    """The library's applications read the environment of the process."""
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    request.instance.env = Environment("Shop", environment)
    request.instance.recorders = factory


class TextIds:
    def new_originator_id(self):
        return f"$tracking/größe {uuid4()}"


class CountersView(OttlaProcessRecorder, projection.EventCountersView):
    """A counter is the number of events of a key."""

    def get_created_event_counter(self):
        return len(self.select_events("created"))

    def get_subsequent_event_counter(self):
        return len(self.select_events("subsequent"))

    def incr_created_event_counter(self, tracking):
        self._count("created", tracking)

    def incr_subsequent_event_counter(self, tracking):
        self._count("subsequent", tracking)

    def _count(self, name, tracking):
        event = StoredEvent(name, len(self.select_events(name)), "counted", b"")
        self.insert_events([event], tracking=tracking)


class TestAggregateRecorder(persistence.AggregateRecorderTestCase):
    def create_recorder(self):
        return self.recorders.aggregate_recorder()


class TestSnapshotRecorderWithTextIds(TextIds, persistence.AggregateRecorderTestCase):
    def create_recorder(self):
        return self.recorders.aggregate_recorder("snapshots")


class TestApplicationRecorder(persistence.ApplicationRecorderTestCase):
    def create_recorder(self):
        return self.recorders.application_recorder()

    def test_insert_subscribe(self):
        self.optional_test_insert_subscribe()


class TestProcessRecorderAsApplicationWithTextIds(TextIds, TestApplicationRecorder):
    def create_recorder(self):
        return self.recorders.process_recorder()


class TestTrackingRecorder(persistence.TrackingRecorderTestCase):
    def create_recorder(self):
        return self.recorders.tracking_recorder()


class TestProcessRecorder(persistence.ProcessRecorderTestCase):
    def create_recorder(self):
        return self.recorders.process_recorder()


class TestNonInterleaving(persistence.NonInterleavingNotificationIDsBaseCase):
    def create_recorder(self):
        return self.recorders.application_recorder()


class TestFactory(persistence.InfrastructureFactoryTestCase):
    def expected_factory_class(self):
        return OttlaFactory

    def expected_aggregate_recorder_class(self):
        return OttlaAggregateRecorder

    def expected_application_recorder_class(self):
        return OttlaApplicationRecorder

    def expected_tracking_recorder_class(self):
        return OttlaTrackingRecorder

    def expected_process_recorder_class(self):
        return OttlaProcessRecorder

    def tracking_recorder_subclass(self):
        return CountersView


class TestExampleApplicationWithSnapshots(application.ExampleApplicationTestCase):
    expected_factory_topic = "ottla.eventsourcing.factory:OttlaFactory"


@pytest.mark.filterwarnings("always:'log' is deprecated")  # one case expects this warning
class TestApplication(application.ApplicationTestCase):
    pass


class TestView(projection.EventCountersViewTestCase):
    def construct_event_counters_view(self):
        return self.recorders.tracking_recorder(CountersView)


class TestProjection(projection.AggregateEventCountersProjectionTestCase):
    view_class = CountersView


class TestEventSourcedProjection(projection.EventSourcedProjectionTestCase):
    pass
