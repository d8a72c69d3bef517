"""Under systemd, each line of standard error has the priority of its level; elsewhere, none."""

import io
import os

import pytest

from ottla.cli.main import run
from ottla.cli.server.child_output import ChildOutput
from ottla.common.runtime.syslog import with_priority


@pytest.fixture
def connect_journal(monkeypatch):
    """Pytest replaces standard error between a fixture and its test, so the test calls this."""

    def connect():
        status = os.fstat(2)
        monkeypatch.setenv("JOURNAL_STREAM", f"{status.st_dev}:{status.st_ino}")

    return connect


def test_process_that_only_inherits_the_variable_writes_no_priority(monkeypatch):
    monkeypatch.setenv("JOURNAL_STREAM", "0:0")

    assert with_priority("text", "ERROR") == "text"


def test_error_of_a_command_has_the_priority_of_an_error(connect_journal, capsys):
    connect_journal()

    run(["no-such-command"])

    assert capsys.readouterr().err.startswith("<3>ottla: ")


def test_lines_of_children_keep_their_levels(connect_journal):
    connect_journal()
    stream = io.BytesIO()
    output = ChildOutput(stream, ["a", "b"])

    output.show("a", b"10:03:01.127 ERROR   task.failed")
    output.show("b", b"10:03:01.127 INFO    broker.started text=WARNING")
    output.show("a", b"  | Traceback")
    output.show("b", b'{"ts":"2026-11-20T10:03:01.127Z","level":"warning","event":"log.cut"}')
    output.show("a", b"Fatal Python error: \xff")
    output.say("a was killed")

    assert [line[:3] for line in stream.getvalue().splitlines()] == (
        b"<3> <6> <3> <4> <4> <4>".split()
    )
