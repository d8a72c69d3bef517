"""The linearizability check accepts correct histories, rejects wrong ones, and equals Porcupine."""

import pytest

from simulation.checks.key_history import (
    NO_OFFSET,
    Change,
    Conflict,
    Entry,
    Get,
    Outcome,
    Page,
    PartitionHistory,
    Wait,
    Write,
)
from simulation.checks.linearizability import check_linearizable
from simulation.world import Violation
from tests.checks.chaos.porcupine import Verdict, judge, skip_without_porcupine
from tests.simulation.generated_histories import altered_history, correct_history

OLD, NEW = Entry(0, Change("k", "old")), Entry(1, Change("k", "new"))
OTHER, DELETION = Entry(2, Change("j", "other")), Entry(1, Change("k", "gone", deletes=True))


def at(time):
    return {"called": time, "returned": time}


def written(time, entry, outcome=Outcome.WRITTEN, **more):
    return Write(changes=[entry.change], outcome=outcome, offset=entry.offset, **at(time), **more)


def unknown(time, *entries):
    return Write(changes=[each.change for each in entries], called=time)


def get(time, found, key="k", **more):
    return Get(key=key, found=found, **at(time), **more)


def violated(history):
    try:
        check_linearizable(history)
    except Violation as violation:
        return violation.invariant
    return None


def violated_after_old(operations, log):
    return violated(PartitionHistory([written(0, OLD), *operations], [OLD, *log]))


WRONG_RESPONSES = {
    "stale read": get(3, OLD),
    "absent": get(3, None),
    "read before the write": get(1, NEW),
    "uncommitted value": get(3, Entry(1, Change("k", "aborted"))),
    "stale conflict": Conflict(key="k", expected=1, offset=0, **at(3)),
    "conflict without a difference": Conflict(key="k", expected=1, offset=1, **at(3)),
    "missed change": Wait(key="k", after=0, has_changed=False, **at(3)),
    "early wake-up": Wait(key="k", after=1, has_changed=True, found=NEW, **at(3)),
    "short history": Page(key="k", entries=[OLD], **at(3)),
    "gap in a history": Page(key="k", entries=[NEW], has_more=True, **at(3)),
    "wrong direction": Page(key="k", entries=[OLD, NEW], newest_first=True, **at(3)),
    "early expiry": get(3, None, start_max=1),
    "deleted record": get(3, NEW, start_min=2, start_max=2),
}

WRONG_ORDERS = {
    "reads go back": ([unknown(1, NEW), get(2, NEW), get(3, OLD)], [NEW]),
    "half an append": ([unknown(1, NEW, OTHER), get(2, NEW), get(3, None, "j")], [NEW, OTHER]),
    "swapped writes": ([written(1, OTHER), written(2, NEW)], [NEW, OTHER]),
    "deleted key returns": ([written(1, DELETION), get(2, OLD)], [DELETION]),
    "expired key returns": ([get(1, None, start_max=1), get(2, OLD, start_max=1)], []),
}

WRONG_LOGS = [
    ("AppendIsKept", [written(1, NEW)], []),
    ("AppendIsKept", [written(1, NEW)], [Entry(2, NEW.change)]),
    ("AppendIsKept", [unknown(1, NEW, OTHER)], [NEW]),
    ("AppendedOnce", [unknown(1, NEW)], [NEW, Entry(2, NEW.change)]),
    ("AppendedOnce", [], [NEW]),
    ("RejectedIsAbsent", [written(1, NEW, Outcome.REJECTED)], [NEW]),
    ("ConditionHeld", [written(1, NEW, conditions={"k": NO_OFFSET})], [NEW]),
    ("ConditionHeld", [written(1, NEW, conditions={"k": 0, "j": 0})], [NEW]),
]


@pytest.mark.parametrize("name", WRONG_RESPONSES)
def test_response_that_was_never_true_during_its_call_is_rejected(name):
    assert violated_after_old([written(2, NEW), WRONG_RESPONSES[name]], [NEW]) == "Linearizable"


@pytest.mark.parametrize("name", WRONG_ORDERS)
def test_responses_that_contradict_each_other_are_rejected(name):
    assert violated_after_old(*WRONG_ORDERS[name]) == "Linearizable"


@pytest.mark.parametrize(("invariant", "operations", "log"), WRONG_LOGS)
def test_log_that_contradicts_the_writes_is_rejected(invariant, operations, log):
    assert violated_after_old(operations, log) == invariant


def test_write_with_unknown_outcome_may_take_effect_much_later():
    assert violated_after_old([unknown(1, NEW), get(8, OLD), get(9, NEW)], [NEW]) is None


@pytest.mark.extended
@pytest.mark.parametrize("expires", [False, True])
def test_histories_of_a_correct_store_are_accepted(expires):
    assert not [seed for seed in range(100) if violated(correct_history(seed, expires=expires))]


@pytest.mark.slow
def test_porcupine_gives_the_same_verdicts():
    skip_without_porcupine()
    histories = [*map(correct_history, range(1_000)), *map(altered_history, range(4_000))]

    ours = [Verdict.NOT_LINEARIZABLE if violated(h) else Verdict.LINEARIZABLE for h in histories]

    assert judge(histories) == ours
    assert 2_000 < ours.count(Verdict.NOT_LINEARIZABLE) < 3_500
