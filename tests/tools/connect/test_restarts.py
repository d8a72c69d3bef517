"""A failed task is restarted later each time, and never given up."""

from ottla.tools.connect.restarts import (
    CONNECT_RESTART_DELAY_MAX_MS,
    CONNECT_RESTART_DELAY_MIN_MS,
    CONNECT_STEADY_MS,
    Failure,
    Restart,
    Restarts,
)
from ottla.tools.connect.tasks import Task, TaskId

ID = TaskId("shop", 0)


def task(state):
    return Task(id=ID, state=state, worker="here:8083", reason="no database")


def fail_and_restart(restarts, now_ms):
    """Return after how long a task is restarted that fails now, and when that is."""
    (failure,) = restarts.step([task("FAILED")], now_ms)
    assert isinstance(failure, Failure)
    due_ms = now_ms + failure.restart_in_ms
    assert restarts.step([task("FAILED")], due_ms - 1) == []
    assert restarts.step([task("FAILED")], due_ms) == [Restart(ID)]
    return failure.restart_in_ms, due_ms


def test_delay_doubles_up_to_its_bound():
    restarts, now_ms, delays = Restarts(), 0, []
    for _ in range(10):
        delay_ms, now_ms = fail_and_restart(restarts, now_ms)
        delays.append(delay_ms)
        restarts.step([task("RUNNING")], now_ms + 1)
        now_ms += 2

    assert delays[:3] == [
        CONNECT_RESTART_DELAY_MIN_MS,
        2 * CONNECT_RESTART_DELAY_MIN_MS,
        4 * CONNECT_RESTART_DELAY_MIN_MS,
    ]
    assert delays[-1] == CONNECT_RESTART_DELAY_MAX_MS


def test_task_that_ran_for_long_starts_from_the_shortest_delay():
    restarts = Restarts()
    for _ in range(3):
        _, now_ms = fail_and_restart(restarts, 0)
    now_ms += CONNECT_STEADY_MS
    restarts.step([task("RUNNING")], now_ms)

    delay_ms, _ = fail_and_restart(restarts, now_ms + 1)

    assert delay_ms == CONNECT_RESTART_DELAY_MIN_MS


def test_task_that_runs_again_by_itself_is_left_alone():
    restarts = Restarts()
    restarts.step([task("FAILED")], 0)

    assert restarts.step([task("RUNNING")], CONNECT_RESTART_DELAY_MIN_MS) == []


def test_removed_task_is_forgotten():
    restarts = Restarts()
    restarts.step([task("FAILED")], 0)
    restarts.step([], 1)

    assert repr(restarts) == "<Restarts of 0 tasks>"
