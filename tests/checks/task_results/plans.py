"""Generates workflows. Each has its own random numbers, so it can be repeated alone.

A step's `end` is how its job is meant to end. Only the record shows how it did.
"""

import random
from itertools import count

from msgspec import Struct

LARGE_BYTES = 1_200_000
"""More than a topic accepts by default."""
TOO_LARGE_BYTES = 17_000_000

CHEAP = ("raises", "retries", "retries in vain", "is requeued once", "is rejected", "is tracked")
ON_REDIS = (
    *("returns", *CHEAP, "returns much", "returns an object", "is killed once", "is lost"),
    *("raises unacknowledged", "expires", "is revoked", "is terminated", "exceeds soft limit"),
    *("exceeds hard limit", "adds", "adds and dies", "is replaced", "is discarded"),
)
_OF_BOTH = (
    *("is cancelled waiting", "is cancelled scheduled", "is cancelled retrying", "is purged"),
    *("is purged scheduled", "is skipped", "is deleted", "is resent", "always dies late"),
)
OF_CELERY = (
    *ON_REDIS,
    *_OF_BOTH,
    *("is flushed", "is always killed", "is always requeued", "is unknown", "returns too much"),
    *("is acknowledged early", "has a dying errback", "is dead with a dying errback"),
)
OF_DJANGO = (
    *("returns", "raises", "raises once", "retries", "retries in vain", "is rejected"),
    *("returns much", "returns too much", "returns an object", "is async", "is killed once"),
    *("is always killed", "exceeds soft limit", "exceeds hard limit", "is unknown", "is discarded"),
    *_OF_BOTH,
)
UNATTENDED = {
    "is cancelled waiting": "cancelled",
    "is purged": "purged",
    "is purged scheduled": "purged",
    "is skipped": "skipped",
    "is flushed": "flushed",
    "is deleted": "deleted",
}
"""The queues in which jobs with these ends wait, because their workers start late."""
POSTPONED = ("is revoked", "is cancelled scheduled", "is purged scheduled")
"""These jobs are scheduled for long after the run."""

_PROCESS_DEATHS, _WORKER_DEATHS = 0.06, 0.012
"""Per step. A new worker costs seconds."""
_WRITES_MAX = 9
"""About as many as the last member of a chord makes."""


class Step(Struct, tag=True):
    id: str
    end: str = "returns"
    errback: str = ""
    """``task``, or ``inline`` for one that the failing process calls."""
    inner: Step | Chain | Group | Chord | None = None
    """What it adds to its chord, or is replaced with."""
    victim: str = ""
    """With faults, its ``process`` or ``worker`` dies in its first run."""
    writes: int = 0
    """How many writes to sockets precede that death, or each one if it ``always dies late``."""


class Chain(Struct, tag=True):
    """Only its last part is not a step, because Celery moves what follows a chord into the body."""

    parts: list[Step | Chain | Group | Chord]


class Group(Struct, tag=True):
    parts: list[Step | Chain | Group | Chord]


class Chord(Struct, tag=True):
    id: str
    parts: list[Step | Chain | Group | Chord]
    body: Step | Chain | Group
    errback: str


def nodes_of(node):
    yield node
    for child in (*getattr(node, "parts", ()), getattr(node, "body", None)):
        yield from nodes_of(child) if child else ()
    if getattr(node, "inner", None):
        yield from nodes_of(node.inner)


def steps_of(node):
    return [each for each in nodes_of(node) if isinstance(each, Step)]


def is_on_redis(node):
    """On Redis, the other ends do not exist, or repeat forever."""
    return all(step.end in ON_REDIS for step in steps_of(node))


def drawn(node):
    if isinstance(node, Step):
        inner = node.inner and f"[{drawn(node.inner)}]"
        errback = node.errback and f"on_error({node.errback})"
        end = node.end != "returns" and node.end
        death = node.victim and f"({node.victim} dies after {node.writes} writes)"
        return " ".join(filter(None, [node.id, end, inner, errback, death]))
    parts = ", ".join(map(drawn, node.parts))
    if isinstance(node, Chord):
        return f"chord {node.id}([{parts}], {drawn(node.body)}).on_error({node.errback})"
    return f"{type(node).__name__.lower()}({parts})"


class _Shapes:
    def __init__(self, chance, name):
        self._chance, self._ids = chance, (f"{name}.{each}" for each in count())

    def step(self):
        return Step(next(self._ids))

    def chain(self, depth, *, may_fan_out=False):
        steps = [self.step() for _ in range(self._chance.randint(1, 2))]
        kinds = [self.step, lambda: self.chord(depth - 1), lambda: self.group(depth - 1)]
        return Chain([*steps, self._chance.choice(kinds[: 2 + may_fan_out if depth else 1])()])

    def group(self, depth):
        return Group([self._member(depth) for _ in range(self._chance.randint(2, 3))])

    def chord(self, depth):
        name, size = next(self._ids), self._chance.choice([1, 2, 2, 3])
        header = [self._member(depth) for _ in range(size)]
        body = self.chain(depth) if self._chance.random() < 0.25 else self.step()
        return Chord(name, header, body, self._chance.choice(["task", "inline"]))

    def _member(self, depth):
        kinds = [self.chain, self.chord, self.group]
        if depth and self._chance.random() < 0.4:
            return self._chance.choices(kinds, [3, 2, 1])[0](depth - 1)
        return self.step()


def _in_turn(ends, seed, number):
    """Each round of workflows features every end once."""
    round_number, place = divmod(number, len(ends))
    return random.Random(f"{seed} round {round_number}").sample(ends, len(ends))[place]


def workflow(seed, number):
    chance = random.Random(f"{seed} celery {number}")
    shapes, end = _Shapes(chance, f"c{number}"), _in_turn(OF_CELERY, seed, number)
    kind = "chord" if end.startswith("adds") else chance.choice(["chain", "group", *["chord"] * 3])
    root = shapes.chain(1, may_fan_out=True) if kind == "chain" else getattr(shapes, kind)(2)
    if kind == "chord" and chance.random() < 0.15:
        root.body = shapes.group(0)
    steps = steps_of(root)
    for step in steps:
        step.end = chance.choice(CHEAP) if chance.random() < 0.06 else "returns"
        step.errback = chance.choices(["", "task", "inline"], [6, 1, 1])[0]
    if end.startswith("adds"):
        root.parts.append(featured := shapes.step())
        featured.inner = shapes.step()
    else:
        featured = chance.choice(steps)
    if end == "is replaced":
        kinds = [lambda _: shapes.step(), shapes.chain, shapes.group, shapes.chord]
        featured.inner = chance.choice(kinds)(0)
    featured.end = end
    if end.endswith("dying errback"):
        featured.errback = "inline"
    for step in steps_of(featured.inner) if featured.inner else ():
        step.end = chance.choice(["raises", "retries", *["returns"] * 6])
    for step in steps_of(root):
        _doom(chance, step, 5 if step is featured else 1)
    return root


def django_task(seed, number):
    chance = random.Random(f"{seed} django {number}")
    step = Step(f"d{number}", _in_turn(OF_DJANGO, seed, number))
    _doom(chance, step, 2)
    return step


def _doom(chance, step, weight):
    shares = [weight * _PROCESS_DEATHS, weight * _WORKER_DEATHS]
    step.victim = chance.choices(["process", "worker", ""], [*shares, 1 - sum(shares)])[0]
    step.writes = chance.randint(0, _WRITES_MAX) if step.victim else 0
    if step.end == "always dies late":
        step.victim, step.writes = "process", chance.randint(0, _WRITES_MAX // 2)


def generated(seed, name):
    """Return the workflow ``c7``, or the Django task ``d7``."""
    return (workflow if name[0] == "c" else django_task)(seed, int(name[1:]))
