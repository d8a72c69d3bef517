"""What a job's function does, and how it is annotated, determines its value and its outcome."""

import asyncio
import sys
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from functools import partial, wraps

import pytest

from ottla.client import ConsumerRecord, Job, TopicPartition
from ottla.client.settings import WorkerSettings
from ottla.client.worker.delivery import ACCEPTED, Delivery, rejected, released
from ottla.client.worker.handler import Handler
from ottla.model.errors import InvalidConfigError
from ottla.v1.share_groups_pb2 import Acknowledgement


@dataclass
class Email:
    to: str


def delivery(value=b'{"to": "ada"}'):
    record = ConsumerRecord("jobs", 0, 7, 0, 0, None, value, ())
    return Delivery(record, TopicPartition("jobs", 0), 1, 3, 0)


def handler(function, **options):
    return Handler(function, "jobs", WorkerSettings(**options))


def test_value_has_the_annotated_type_behind_decorators_partials_and_objects():
    seen = []

    def plain(email: Email, job: OnlyForTypeCheckers):  # noqa: F821
        seen.append(email)

    def with_database(database, email: Email, *, verbose=False):
        seen.append(email)

    class Sender:
        def __call__(self, email: Email, retries=3):
            seen.append(email if retries == 3 else retries)

    decorated = wraps(plain)(lambda *arguments: plain(*arguments))  # noqa: PLW0108
    for function in (plain, decorated, partial(with_database, None), Sender()):
        assert handler(function).run(delivery()) == ACCEPTED

    assert seen == [Email("ada")] * 4


@pytest.mark.parametrize(
    ("options", "value", "expected"),
    [
        ({}, b"[1]", b"[1]"),
        ({"value_type": list[int]}, b"[1]", [1]),
        ({"value_type": Email}, None, None),
        ({"value_deserializer": len}, b"[1]", 3),
    ],
)
def test_settings_decide_the_value_without_an_annotation(options, value, expected):
    seen = []
    handler(seen.append, **options).run(delivery(value))

    assert seen == [expected]


def test_undecodable_value_is_rejected_without_calling_the_function():
    outcome = handler(pytest.fail, value_type=Email).run(delivery(b'{"to": 1}'))

    assert outcome.type == Acknowledgement.REJECT
    assert "cannot be decoded" in outcome.reason
    assert "$.to" in outcome.reason


def swallowing(_, job):
    with suppress(BaseException):
        job.reject("spam")


def bad_file_name(_):
    raise OSError("\udcff")


@pytest.mark.parametrize(
    ("function", "outcome"),
    [
        (lambda _, job: job.retry(), released("the job asked for a retry")),
        (lambda _, job: job.retry(after=1.5, reason="busy"), released("busy", 1500)),
        (lambda _, job: job.retry(timedelta(seconds=-1), reason="past"), released("past", 0)),
        (lambda _, job: job.reject("x" * 5000), rejected("x" * 1000)),
        (swallowing, rejected("spam")),
        (lambda _: sys.exit(3), released("SystemExit: 3")),
        (bad_file_name, released("OSError: \\udcff")),
        (
            lambda _, job: job.retry("5"),
            released("TypeError: after is '5'; pass seconds or a timedelta"),
        ),
    ],
)
def test_outcome(function, outcome, caplog):
    caplog.set_level("ERROR")  # xdist cannot report a captured log that has a lone surrogate

    assert handler(function).run(delivery()).with_traceback("") == outcome


def divide(_):
    return 1 / 0


def rejecting(value, job):
    try:
        divide(value)
    except ZeroDivisionError:
        job.reject("nothing to share")


@pytest.mark.parametrize("function", [divide, rejecting])
def test_failure_has_the_traceback_of_the_application(function):
    lines = handler(function).run(delivery()).traceback.splitlines()

    assert lines[0] == "Traceback (most recent call last):"
    assert lines[1].endswith(f"in {function.__name__}")
    assert lines[-1] == "ZeroDivisionError: division by zero"


def test_long_traceback_keeps_its_innermost_frame_despite_a_long_message():
    def innermost():
        raise ValueError("x" * 10_000)

    def even(depth):
        return odd(depth - 1) if depth else innermost()

    def odd(depth):
        return even(depth - 1)

    outcome = handler(lambda _: even(100)).run(delivery())

    assert outcome.traceback.startswith("...\n")
    assert "in innermost" in outcome.traceback
    assert len(outcome.reason + outcome.traceback) <= 2_500


def test_reason_of_a_syntax_error_starts_with_its_class():
    outcome = handler(lambda _: compile("1 +", "rule", "eval")).run(delivery())

    assert outcome.reason.startswith("SyntaxError: invalid syntax\n")


def test_coroutine_that_nothing_awaits_is_not_taken_for_success():
    assert "coroutine" in handler(lambda _: asyncio.sleep(0)).run(delivery()).reason


async def test_cancelled_future_inside_a_job_fails_only_that_job():
    async def wait(_):
        future = asyncio.Future()
        future.cancel()
        await future

    assert "CancelledError" in (await handler(wait).run_async(delivery())).reason


def generator(_):
    yield


def only_the_job(job: Job):
    pass


@pytest.mark.parametrize("function", [lambda: 0, lambda a, b, c: 0, generator, only_the_job, "f"])
def test_unusable_function_is_rejected_at_once(function):
    with pytest.raises(TypeError):
        handler(function)


def test_unknown_annotation_is_rejected_at_once():
    def send(email: Unknown):  # noqa: F821
        pass

    with pytest.raises(InvalidConfigError, match="value_type"):
        handler(send)


@pytest.mark.parametrize("after", [timedelta(days=2), float("inf"), float("nan")])
def test_wait_that_the_broker_would_reject_fails_only_that_job(after):
    outcome = handler(lambda _, job: job.retry(after)).run(delivery())

    assert outcome.retry_after_ms is None
    assert "scheduled record" in outcome.reason
