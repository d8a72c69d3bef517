"""A snapshot may be larger than an event, and never fails a save whose events are stored."""

from contextlib import closing

import pytest
from eventsourcing.application import Application
from eventsourcing.domain import Aggregate, event
from eventsourcing.persistence import DataError

from ottla.client import ConfigChange, ConfigResource
from ottla.client.blocking import Admin

PART = "x" * 600_000


class Document(Aggregate):
    def __init__(self):
        self.parts = []

    @event("Added")
    def add(self, part):
        self.parts.append(part)


class Editor(Application):
    snapshotting_intervals = {Document: 3}  # noqa: RUF012


@pytest.fixture
def editor(environment):
    with closing(Editor(environment)) as editor:
        yield editor


@pytest.fixture
def limited_editor(editor, environment):
    """Its topic of snapshots has the limit with which 0.6.0 created it."""
    topic = ConfigResource.topic(f"{environment['OTTLA_TOPIC_PREFIX']}Editor.snapshots")
    with Admin(environment["OTTLA_BOOTSTRAP"]) as admin:
        admin.alter_configs({topic: [ConfigChange("max.message.bytes", "1048588")]})
    return editor


def saved_document(editor):
    document = Document()
    for _ in range(2):
        document.add(PART)
        editor.save(document)
    return document.id


def test_snapshot_above_the_default_limit_of_a_record_is_stored(editor):
    (snapshot,) = editor.snapshots.get(saved_document(editor))

    assert snapshot.state["parts"] == [PART] * 2


def test_automatic_snapshot_that_is_rejected_is_logged_and_its_save_succeeds(
    limited_editor, caplog
):
    document_id = saved_document(limited_editor)

    assert limited_editor.repository.get(document_id).parts == [PART] * 2
    assert "max.message.bytes" in caplog.text


def test_explicit_snapshot_that_is_rejected_raises(limited_editor):
    document_id = saved_document(limited_editor)

    with pytest.raises(DataError, match=r"max\.message\.bytes"):
        limited_editor.take_snapshot(document_id)
