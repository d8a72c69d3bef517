"""An application sets aside what it cannot decode or store, and continues."""

import math

import pytest

pytestmark = [pytest.mark.streams, pytest.mark.integration, pytest.mark.timeout(180)]
pytest.importorskip("quixstreams")

from quixstreams.models import SerializationError  # noqa: E402

from ottla.client import NewTopic, TopicSelection  # noqa: E402
from ottla.client.blocking import Admin, Producer  # noqa: E402
from ottla.common.postgresql.failures import EXCESS_MAX  # noqa: E402
from ottla.streams.retrying_sink import RejectedError, RetryingSink, SinkUnavailableError  # noqa: E402
from tests.integration.advice.elsewhere import User  # noqa: E402
from tests.streams.sites import run_beside, soon  # noqa: E402
from tests.support.commands import run_ottla  # noqa: E402


class Picky(RetryingSink):
    """Refuses the names in ``refuses``, and is unavailable once at those in ``falters``."""

    def __init__(self, refuses=(), falters=()):
        super().__init__("Picky")
        self.refuses, self.falters, self.stored = set(refuses), set(falters), []

    def send(self, records):
        for record in records:
            if (name := record.value["name"]) in self.falters:
                self.falters.remove(name)
                raise SinkUnavailableError
            if name in self.refuses:
                self.refused(record, f"no {name}")
            else:
                self.stored.append(name)
            yield record


@pytest.fixture
def admin(site):
    site.create(people=1)
    with Admin(site.broker.grpc) as admin:
        yield admin


def send(site, *values, topic="people", key=None, headers=()):
    with Producer(site.broker.grpc) as producer:
        for each in values:
            value = each if isinstance(each, bytes) else {"name": each}
            producer.send(topic, value, key=key or str(each), headers=headers)


def run(site, sink, until, *, topic="people", prepare=lambda frame: frame, **settings):
    app = site.application(commit_interval=0.2, **settings)
    prepare(app.dataframe(app.topic(topic))).sink(sink)
    run_beside(app, lambda: soon(lambda: until in sink.stored))
    return sink.stored


def test_undecodable_record_becomes_a_letter_that_the_doctor_reports(site, admin, caplog):
    send(site, "ann", b"\xff not JSON", "bea")

    assert run(site, Picky(), "bea") == ["ann", "bea"]

    (letter,) = admin.dead_letters(site.group)
    assert (letter.value, letter.offset) == (b"\xff not JSON", 1)
    assert "cannot be decoded" in letter.cause
    doctor = run_ottla("doctor", "--bootstrap", site.broker.grpc, status=None)
    assert f"Group {site.group} has 1 dead letter" in doctor.stdout
    user = User(lambda it: run_ottla(*it.split()[1:], "--bootstrap", site.broker.grpc).stdout)
    assert "not JSON" in user.follow("streams/dead_letters.py", "queue dead-letters", caplog.text)


def test_refused_record_becomes_one_letter_although_its_transaction_is_repeated(site, admin):
    send(site, "ann", "bea", "cy")

    assert run(site, Picky(refuses={"ann"}, falters={"cy"}), "cy") == ["bea", "cy"]
    assert [each.cause for each in admin.dead_letters(site.group)] == ["Picky rejected it: no ann"]


def test_resent_record_reaches_only_the_application_that_failed(site, admin):
    send(site, "ann", "bea")
    run(site, Picky(refuses={"ann"}), "bea")

    assert admin.resend_dead_letters(site.group).count == 1
    send(site, "cy")

    assert (run(site, Picky(), "cy"), admin.dead_letters(site.group)) == (["ann", "cy"], [])
    site.group += "-other"
    assert run(site, Picky(), "cy") == ["ann", "bea", "cy"]


def test_letter_is_not_resent_over_a_later_value_of_its_key(site, admin):
    admin.create_topics([NewTopic("rows", 1, configs={"cleanup.policy": "compact"})])
    send(site, "ann", "bea", topic="rows", key="7")
    run(site, Picky(refuses={"ann"}), "bea", topic="rows")

    assert "a later record has replaced it" in str(admin.resend_dead_letters(site.group).skipped)


def test_refused_result_of_state_is_not_processed_again_but_is_erased(site, admin):
    def count(frame):
        def add(value, state):
            state.set("visits", state.get("visits", 0) + 1)
            return {"name": value["name"].upper()}

        return frame.apply(add, stateful=True)

    send(site, "ann", "bea")
    run(site, Picky(refuses={"ANN"}), "BEA", prepare=count)
    assert "application with state" in str(admin.resend_dead_letters(site.group).skipped)

    admin.erase([], selections=[TopicSelection(topic="people", path="name", values=("ann",))])

    soon(lambda: not admin.dead_letters(site.group))


def test_application_stops_if_most_records_fail_unless_it_is_told_otherwise(site, admin):
    send(site, *[b"bad"] * EXCESS_MAX, "ann")
    app = site.application()
    app.dataframe(app.topic("people")).sink(Picky())
    with pytest.raises(RejectedError, match="like most before it"):
        app.run()

    run(site, Picky(), "ann", excess_failures_max=math.inf)

    assert len(admin.dead_letters(site.group)) == EXCESS_MAX


@pytest.mark.parametrize(("value", "error"), [(b"bad", SerializationError), ("ann", RejectedError)])
def test_change_of_a_captured_table_is_never_set_aside(site, admin, value, error):
    send(site, value, headers=[("ottla.table", b"{}")])
    app = site.application()
    app.dataframe(app.topic("people")).sink(Picky(refuses={"ann"}))

    with pytest.raises(error):
        app.run()
    assert f"dlq.{site.group}" not in admin.list_topics()
