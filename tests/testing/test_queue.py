"""A test queue runs a job function through its retries, also under faults."""

import pytest

pytestmark = [pytest.mark.integration, pytest.mark.slow]

SHORT_LOCKS = {"share_record_lock_duration_ms": "1000"}


def test_failing_job_becomes_a_dead_letter_after_three_attempts(ottla_queue):
    calls = []

    def divide(number: int):
        calls.append(number)
        return 1 / number

    ottla_queue.send(1, 0, 2)
    (letter,) = ottla_queue.run(divide)

    assert sorted(calls) == [0, 0, 0, 1, 2]
    assert (letter.value, letter.attempts) == (b"0", 3)
    assert letter.cause == "ZeroDivisionError: division by zero"
    assert letter.error.startswith(f"{letter.cause}\nTraceback")
    assert "return 1 / number" in letter.traceback


async def test_async_function_runs_from_a_coroutine(ottla_queue):
    seen = []

    async def note(text: str):
        seen.append(text)

    ottla_queue.send("a")

    assert (ottla_queue.run(note), seen) == ([], ["a"])


def test_timeout_states_what_is_unfinished(ottla_queue):
    ottla_queue.send(1, 2)

    with pytest.raises(TimeoutError, match="2 waiting"):
        ottla_queue.wait(timeout_s=0)


def test_refused_acknowledgement_runs_the_job_again(ottla_shared_broker):
    queue, calls = ottla_shared_broker.queue(**SHORT_LOCKS), []
    queue.send(b"job")
    ottla_shared_broker.refuse("ShareAcknowledge", "INVALID_RECORD_STATE", times=1)

    def job(value):
        calls.append(value)

    assert queue.run(job) == []
    assert calls == [b"job", b"job"]


@pytest.mark.parametrize(
    "fault",
    [
        lambda broker: broker.lose_responses("ShareAcknowledge"),
        lambda broker: broker.lose_responses("ShareFetch"),
        lambda broker: broker.refuse("ShareFetch", "NOT_LEADER_OR_FOLLOWER", times=1),
    ],
)
def test_worker_fetches_again_after_a_fault(ottla_shared_broker, ottla_queue, fault):
    calls = []

    def job(number: int):
        calls.append(number)

    ottla_queue.send(1)
    fault(ottla_shared_broker)

    assert ottla_queue.run(job) == []
    assert calls == [1]
    assert (
        ottla_shared_broker.requests("ShareFetch")
        + ottla_shared_broker.requests("ShareAcknowledge")
        >= 2
    )


def test_repr_shows_the_name(ottla_queue):
    assert repr(ottla_queue) == f"<OttlaQueue {ottla_queue.name}>"
