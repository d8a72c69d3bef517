"""Why a task failed is the message of the first cause in a Java stack trace."""

import pytest

from ottla.tools.connect.tasks import read_status, reason_of

TRACE = """org.apache.kafka.connect.errors.ConnectException: An exception occurred. It stops.
\tat io.debezium.pipeline.ErrorHandler.setProducerThrowable(ErrorHandler.java:67)
\tat java.base/java.lang.Thread.run(Thread.java:840)
Caused by: io.debezium.DebeziumException: Could not read
\tat io.debezium.A.b(A.java:1)
\t... 6 more
Caused by: org.postgresql.util.PSQLException: ERROR: slot "a" does not exist
  Detail: it was dropped
\tat org.postgresql.C.d(C.java:2)
"""


@pytest.mark.parametrize(
    ("trace", "reason"),
    [
        (TRACE, 'ERROR: slot "a" does not exist   Detail: it was dropped'),
        ("java.lang.IllegalStateException: closed\n\tat a.B.c(B.java)", "closed"),
        ("a.B: useful\nCaused by: java.util.concurrent.TimeoutException\n", "useful"),
        ("java.lang.NullPointerException\n\tat a.B.c(B.java)", "NullPointerException"),
        ("", "no reason was given"),
    ],
)
def test_reason_is_what_the_first_cause_says(trace, reason):
    assert " ".join(reason_of(trace).split()) == " ".join(reason.split())


def part(state, **more):
    return {"state": state, "worker_id": "here:8083", **more}


@pytest.mark.parametrize(
    ("connector", "tasks", "state"),
    [
        (part("RUNNING"), [part("RUNNING", id=0)], "RUNNING"),
        (part("RUNNING"), [part("RUNNING", id=0), part("FAILED", id=1)], "FAILED"),
        (part("RUNNING"), [], "STARTING"),
        (part("PAUSED"), [part("PAUSED", id=0)], "PAUSED"),
        (part("STOPPED"), [], "STOPPED"),
    ],
)
def test_state_of_a_connector_is_the_worst_of_its_parts(connector, tasks, state):
    status = read_status({"name": "a", "type": "source", "connector": connector, "tasks": tasks})

    assert status.state == state
