"""Compares the results of a workflow with its record, and with those on Redis. It does no I/O.

A *cause* is a reason why a step may fail: an exception, a dead letter, or an operator's command.
A step without one, of its own or before it, must succeed. Resending a dead letter voids its causes,
except for a chord that may have failed meanwhile.
"""

from collections import Counter, defaultdict

from msgspec import Struct, field

from tests.checks.task_results.plans import Chain, Chord, Group, Step, nodes_of, steps_of
from tests.checks.task_results.record import ADDED

FINAL = ("SUCCESS", "FAILURE", "REVOKED")

_WITHDRAWN = ("expires", "is purged", "is purged scheduled", "is flushed")
_CERTAIN_CAUSES = {
    **dict.fromkeys(_WITHDRAWN, "removed"),
    **dict.fromkeys(
        ("is lost", "is acknowledged early", "exceeds soft limit", "exceeds hard limit"), "dead"
    ),
    **dict.fromkeys(("is unknown", "returns an object", "returns too much"), "dead"),
}
"""Nothing can record these reliably. They count as those events."""
_CAUSES = ("raised", "dead", "revoked", "removed")
_WORKER_DIED = "the Celery worker died"
_NEVER_DEAD = ("returns", "returns much", "retries", "raises once", "is requeued once", "is async")
_OUTAGE_ERRORS = {
    *("RequestTimedOutError", "DeliveryTimeoutError", "OutcomeUnknownError"),
    *("NoBrokersAvailableError", "OperationalError", "BackendStoreError"),
}


class Result(Struct, frozen=True):
    state: str
    value: object = None
    errors: tuple[str, ...] = ()


class Outcome(Struct):
    """What a run leaves of one workflow."""

    entries: list = field(default_factory=list)
    results: dict[str, Result] = field(default_factory=dict)
    earlier: list[tuple[str, Result]] = field(default_factory=list)
    """Final results that were read, and have changed since."""

    def count(self, event):
        return Counter(each.id for each in self.entries if each.event == event)


class _Place(Struct):
    """Of a step in its workflow."""

    step: Step
    inputs: list[str]
    """The steps whose values it receives."""
    before: set[str]
    """The steps that must have run."""
    joined: set[str]
    """Those of them whose failure fails a chord."""
    outputs: list[str] = field(default_factory=list)
    """The steps whose values are its result."""


class _Graph:
    def __init__(self, root):
        self.places, self.added, self.unordered = {}, {}, set()
        self._add(root, [], set(), set())

    def _add(self, node, inputs, before, joined):
        """Return these arguments for whatever follows the node."""
        match node:
            case Step():
                return self._add_step(node, inputs, before, joined)
            case Chain():
                for part in node.parts:
                    inputs, before, joined = self._add(part, inputs, before, joined)
                return inputs, before, joined
        ends = [self._add(part, inputs, before, joined) for part in node.parts]
        outputs = [name for names, _, _ in ends for name in names]
        before = set().union(*(each for _, each, _ in ends))
        if isinstance(node, Group):
            return outputs, before, before
        adders = [it for it in node.parts if isinstance(it, Step) and it.end.startswith("adds")]
        for body in _ids(_first_steps(node.body)):
            self.added[body] = [each.inner.id for each in adders]
            if any(isinstance(each, Group) for each in node.parts):  # Celery reverses its members
                self.unordered.add(body)
        return self._add(node.body, outputs, before, before)

    def _add_step(self, step, inputs, before, joined):
        place = self.places[step.id] = _Place(step, inputs, before, joined, [step.id])
        after = before | {step.id}
        if step.inner:
            outputs, after, inner_joined = self._add(step.inner, [], after, joined)
            if step.end == "is replaced":
                place.outputs, joined = outputs, inner_joined
        return place.outputs, after, joined


class _Trial:
    def __init__(self, root, outcome):
        self._root, self._outcome, self._graph = root, outcome, _Graph(root)
        self._details = defaultdict(list)
        self._causes = defaultdict(set)
        self._ever = set()
        for entry in outcome.entries:
            self._details[entry.id, entry.event].append(entry.detail)
            if entry.event in _CAUSES:
                self._causes[entry.id].add(entry.event)
                self._ever.add(entry.id)
            elif entry.event == "resent":
                self._causes[entry.id].clear()
        for step in steps_of(root):
            if step.end in _CERTAIN_CAUSES:
                self._causes[step.id].add(_CERTAIN_CAUSES[step.end])
                self._ever.add(step.id)

    def complaints(self):
        for name, result in self._outcome.results.items():
            yield from self._of_result(self._graph.places[name], result)
        for name, result in self._outcome.earlier:
            if result.state == "SUCCESS":
                yield f"changed: {name} had succeeded with {result.value!r}"
            elif not self._ever & self._involved(self._graph.places[name]):
                yield f"false failure: {name} had {result}, without a cause"
        for place in self._graph.places.values():
            yield from self._of_runs(place)
            yield from self._of_errback(place)
        for chord in (each for each in nodes_of(self._root) if isinstance(each, Chord)):
            yield from self._of_chord(chord)

    def _has(self, name, event):
        return bool(self._details[name, event])

    def _own(self, place):
        """The steps that share its result."""
        is_replaced = place.step.end == "is replaced"
        return {each.id for each in steps_of(place.step)} if is_replaced else {place.step.id}

    def _involved(self, place):
        return place.before | self._own(place)

    def _is_blocked(self, place):
        return any(self._causes[each] for each in place.before) or bool(self._ever & place.joined)

    def _of_result(self, place, result):
        name = place.step.id
        if result.state not in FINAL:
            yield f"not final: {name} is {result.state}"
        elif result.state == "SUCCESS":
            if not self._are_values(result.value, place.outputs):
                yield f"false success: {name} has {result.value!r}, which was not returned"
        else:
            yield from self._of_failure(place, result)
        raised = {each.detail for each in self._outcome.entries if each.event == "raised"}
        for error in _OUTAGE_ERRORS.intersection(result.errors) - raised:
            yield f"blamed for an outage: {name} has {error}"

    def _of_failure(self, place, result):
        name = place.step.id
        causes = set().union(*(self._causes[each] for each in self._own(place)))
        has_returned = all(self._has(each, "returned") for each in place.outputs)
        is_blocked = self._is_blocked(place)
        # A run that returned may have died before it stored its value, but then it runs again.
        if not causes and (not is_blocked or (has_returned and not place.step.inner)):
            yield f"false failure: {name} has {result}, without a cause"
        elif causes == {"raised"} and not is_blocked and not place.step.inner:
            raised = self._details[name, "raised"]
            if result.state != "FAILURE" or not {*raised} & {*result.errors}:
                yield f"false error: {name} has {result}, but raised {raised}"

    def _are_values(self, values, names, *, is_ordered=True):
        values = [each for each in _flat(values) if not str(each).startswith(ADDED)]
        if not is_ordered:
            values, names = sorted(values, key=lambda it: str(it).partition(":")[0]), sorted(names)
        return len(values) == len(names) and all(
            value in self._details[name, "returned"]
            for value, name in zip(values, names, strict=True)
        )

    def _of_runs(self, place):
        name = place.step.id
        is_ordered = name not in self._graph.unordered
        for received in self._details[name, "started"]:
            if not self._are_values(received, place.inputs, is_ordered=is_ordered):
                yield f"false arguments: {name} got {received}, not the values of {place.inputs}"
        events = [(each.id, each.event) for each in self._outcome.entries]
        for added in self._graph.added.get(name, ()) if self._has(name, "started") else ():
            if (added, "returned") not in events[: events.index((name, "started"))]:
                yield f"early body: {name} started before the added {added} returned"

    def _has_errback(self, name):
        return self._has(name, "errback") or self._has(f"errback of {name}", "dead")

    def _is_withdrawn(self, name):
        """Celery calls no error callback for a revoked task."""
        return bool(self._causes[name] & {"revoked", "removed"})

    def _of_errback(self, place):
        step, result = place.step, self._outcome.results.get(place.step.id)
        if self._has(step.id, "errback") and not self._ever & self._involved(place):
            yield f"false error callback: {step.id} has no cause"
        has_failed = result and result.state == "FAILURE" and not self._is_blocked(place)
        is_due = step.errback and has_failed and not self._is_withdrawn(step.id)
        if is_due and self._causes[step.id] and not self._has_errback(step.id):
            yield f"no error callback: {step.id} has {result}"

    def _has_died(self, name):
        """A step notes the death that it causes. That of its whole worker is in its dead letter."""
        return self._has(name, "died") or _WORKER_DIED in self._details[name, "dead"]

    def _of_chord(self, chord):
        steps = steps_of(chord)
        bodies = _ids(_first_steps(chord.body))
        involved = {*self._graph.places[bodies[0]].before, *_ids(steps)}
        if self._has(chord.id, "errback") and not self._ever & involved:
            yield f"false error callback: chord {chord.id} has no cause"
        has_begun = any(self._has(it.id, "sent") or self._has(it.id, "started") for it in steps)
        has_run = all(self._has(each, "started") or self._is_withdrawn(each) for each in bodies)
        senders = self._graph.places[steps[0].id].before
        is_cut_short = any(self._has_died(it) and "dead" in self._causes[it] for it in senders)
        if has_begun and not (has_run or is_cut_short or self._has_errback(chord.id)):
            yield f"stranded chord: {chord.id} ran neither its body nor its error callback"


def visible_steps(root):
    """Return the ids of the results that the sender has."""
    hidden = {each.id for step in steps_of(root) if step.inner for each in steps_of(step.inner)}
    return [each for each in _ids(steps_of(root)) if each not in hidden]


def complaints(root, outcome, *, has_faults):
    found = list(_Trial(root, outcome).complaints())
    dead = () if has_faults else outcome.count("dead")
    spared = (each for each in steps_of(root) if each.end in _NEVER_DEAD)
    return found + [f"needless dead letter: {each.id}" for each in spared if each.id in dead]


def differences(ours, theirs):
    """Ottla may only finish what Redis leaves unfinished."""
    for name, result in theirs.results.items():
        if result.state in FINAL and ours.results[name] != result:
            yield f"differs from Redis: {name} has {ours.results[name]}, not {result}"
    is_finished = all(each.state in FINAL for each in theirs.results.values())
    for event in ("started", "errback"):
        here, there = ours.count(event), theirs.count(event)
        for name in sorted({*there, *(here if is_finished or event == "started" else ())}):
            if here[name] != there[name]:
                yield f"differs from Redis: {here[name]} times {event} of {name}, not {there[name]}"


def _first_steps(body):
    return body.parts if isinstance(body, Group) else steps_of(body)[:1]


def _ids(steps):
    return [each.id for each in steps]


def _flat(values):
    if isinstance(values, list):
        return [each for value in values for each in _flat(value)]
    return [values]
