"""The judge of ``make task-results`` accepts true results, and names each kind of wrong one."""

import pytest

from tests.checks.task_results.judge import Outcome, Result, complaints, differences
from tests.checks.task_results.plans import OF_CELERY, Chain, Chord, Step, steps_of, workflow
from tests.checks.task_results.record import Entry

CHORD = Chord("chord", [Step("a"), Step("b")], Step("body"), "task")
CHAIN = Chain([Step("a", errback="task"), Step("b")])
FAILED, PENDING = Result("FAILURE", errors=("PlannedError",)), Result("PENDING")


def ran(name, *received):
    return [Entry(name, "started", list(received)), Entry(name, "returned", name.upper())]


def outcome(entries, **results):
    """A text stands for a success with that value."""
    results = {n: Result("SUCCESS", it) if isinstance(it, str) else it for n, it in results.items()}
    return Outcome(entries, results)


def kinds(root, entries, **results):
    found = complaints(root, outcome(entries, **results), has_faults=True)
    return sorted({each.partition(":")[0] for each in found})


WHOLE = [*ran("a"), *ran("b"), *ran("body", ["A", "B"])]
LOST = [*ran("a"), Entry("b", "started", []), Entry("b", "dead")]
RESENT = [Entry("a", "dead"), Entry("a", "errback"), Entry("a", "resent"), *ran("a")]


def test_chord_whose_tasks_all_returned_is_right():
    assert kinds(CHORD, WHOLE, a="A", b="B", body="BODY") == []


def test_chord_that_fails_with_its_dead_letter_is_right():
    assert kinds(CHORD, [*LOST, Entry("chord", "errback")], a="A", b=FAILED, body=FAILED) == []


@pytest.mark.parametrize(
    ("kind", "root", "entries", "results"),
    [
        ("not final", Step("a"), [Entry("a", "dead")], {"a": PENDING}),
        ("stranded chord", CHORD, LOST, {"a": "A", "b": FAILED, "body": FAILED}),
        ("false failure", CHORD, WHOLE, {"a": FAILED, "b": "B", "body": "BODY"}),
        ("false failure", CHAIN, RESENT, {"a": "A", "b": FAILED}),
        ("false success", Step("a"), [Entry("a", "started", [])], {"a": "A"}),
        ("false error", Step("a"), [Entry("a", "raised", "KeyError")], {"a": FAILED}),
        ("false arguments", CHORD, [*ran("a"), *ran("b"), *ran("body", ["B", "A"])], {}),
        ("false arguments", CHORD, [*ran("a"), *ran("body", ["A"])], {}),
        ("false error callback", CHORD, [*WHOLE, Entry("chord", "errback")], {}),
        ("no error callback", CHAIN, [Entry("a", "dead")], {"a": FAILED, "b": FAILED}),
        (
            "blamed for an outage",
            Step("a"),
            ran("a"),
            {"a": Result("SUCCESS", "A", ("RequestTimedOutError",))},
        ),
    ],
)
def test_wrong_outcome_is_named(kind, root, entries, results):
    assert kinds(root, entries, **results) == [kind]


@pytest.mark.parametrize(
    ("end", "is_stranded"), [(["died", "dead"], False), (["died"], True), (["dead"], True)]
)
def test_begun_chord_needs_no_callback_only_if_its_sender_died_and_is_a_dead_letter(
    end, is_stranded
):
    entries = [Entry("sender", "started", []), *(Entry("sender", it) for it in end), *ran("a")]

    assert ("stranded chord" in kinds(Chain([Step("sender"), CHORD]), entries)) == is_stranded


def test_begun_chord_needs_no_callback_if_faults_killed_the_worker_of_its_sender():
    killed = [Entry("sender", "started", []), Entry("sender", "dead", "the Celery worker died")]

    assert "stranded chord" not in kinds(Chain([Step("sender"), CHORD]), [*killed, *ran("a")])


def test_success_that_changes_is_wrong():
    changed = outcome([*ran("a"), Entry("a", "dead")], a=FAILED)
    changed.earlier.append(("a", Result("SUCCESS", "A")))

    assert complaints(Step("a"), changed, has_faults=True) == ["changed: a had succeeded with 'A'"]


def test_ottla_may_finish_what_redis_leaves_pending():
    ours, theirs = outcome([Entry("a", "errback")], a=FAILED), outcome([], a=PENDING)

    assert (len(list(differences(ours, theirs))), len(list(differences(theirs, ours)))) == (0, 2)


def test_workflows_have_every_end_and_repeat_by_seed():
    first, again = ([workflow(7, each) for each in range(len(OF_CELERY))] for _ in range(2))

    assert {step.end for root in first for step in steps_of(root)} == set(OF_CELERY)
    assert first == again
