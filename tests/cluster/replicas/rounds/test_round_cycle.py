"""Rounds begin one at a time, lose no work, and are durable only if the journal wrote them."""

import pytest

from ottla.cluster.replicas.rounds.cycle import (
    GATHER_MAX_S,
    Gather,
    JournalFull,
    RoundCycle,
    RoundState,
    WriteFailed,
    Written,
)
from ottla.model.errors import DiskFullError, StorageError


def writing():
    cycle = RoundCycle()
    cycle.on_work("web")
    cycle.begin()
    cycle.on_writing()
    return cycle


def test_lone_append_begins_its_round_at_once():
    cycle = RoundCycle()

    assert cycle.on_gathered(cycle.on_work("web"), 0, 1.0) is None
    assert (cycle.may_begin, list(cycle.begin())) == (True, ["web"])


def test_further_work_joins_the_round_that_is_gathering():
    cycle = RoundCycle()

    assert [cycle.on_work(log) for log in ("web", None, "mail")] == [Gather(1), None, None]
    assert (cycle.state, list(cycle.begin())) == (RoundState.GATHERING, ["web", "mail"])


@pytest.mark.parametrize(
    ("outgoing_logs", "now_s", "expected"),
    [(2, 1.001, Gather(3, 1 + GATHER_MAX_S)), (1, 1.001, None), (2, 1 + GATHER_MAX_S, None)],
    ids=["more logs", "quiet", "deadline"],
)
def test_gathering_continues_while_logs_arrive_until_its_deadline(outgoing_logs, now_s, expected):
    cycle = RoundCycle()
    gather = cycle.on_gathered(cycle.on_work("web"), 1, 1.0)

    assert cycle.on_gathered(gather, outgoing_logs, now_s) == expected


def test_round_without_an_entry_is_over_at_once():
    cycle = RoundCycle()
    cycle.on_work("web")
    cycle.begin()

    assert cycle.on_work("web") == Gather(1)


def test_no_round_gathers_or_begins_during_a_write():
    cycle = writing()

    assert cycle.on_work("mail") is cycle.on_gathered(Gather(0), 5, 1.0) is None
    assert not cycle.may_begin


@pytest.mark.parametrize(
    ("outcome", "state"),
    [
        (Written(), RoundState.DURABLE),
        (JournalFull(), RoundState.DIVERTED),
        (WriteFailed(DiskFullError("full")), RoundState.DIVERTED),
        (WriteFailed(StorageError("broken")), RoundState.FAILED),
    ],
)
def test_outcome_of_the_write_decides_how_a_round_ends(outcome, state):
    cycle = writing()

    assert (cycle.on_written(outcome), cycle.may_begin) == (state, False)
    assert (cycle.finish(), cycle.state) == (None, RoundState.IDLE)


@pytest.mark.parametrize("moment", [1, 2, 3], ids=["building", "writing", "delivering"])
def test_work_that_arrives_during_a_round_gets_the_next(moment):
    cycle = RoundCycle()
    cycle.on_work("web")
    steps = [cycle.begin, cycle.on_writing, lambda: cycle.on_written(Written())]
    steps.insert(moment, lambda: cycle.on_work("mail"))
    for step in steps:
        step()

    assert (cycle.finish(), cycle.state) == (Gather(0), RoundState.GATHERING)
    assert list(cycle.begin()) == ["mail"]


def test_no_round_begins_after_the_stop():
    cycle = RoundCycle()
    cycle.stop()

    assert not cycle.may_begin


def test_postponed_log_joins_one_round_after_its_syncs():
    cycle = RoundCycle()
    cycle.postpone("web")

    assert (cycle.on_synced("web"), list(cycle.begin())) == (Gather(1), ["web"])
    assert cycle.on_synced("web") is None


def test_no_log_is_postponed_until_the_last_barrier_has_passed():
    cycle = RoundCycle()
    cycle.postpone("web")

    assert [cycle.enter_barrier(), cycle.enter_barrier()] == [["web"], []]
    cycle.leave_barrier()
    assert not cycle.postpone("web")
    cycle.leave_barrier()
    assert cycle.postpone("web")
