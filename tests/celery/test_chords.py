"""A chord's body is sent once for the complete set of members, and again if its sender dies."""

import random
from collections import defaultdict
from types import SimpleNamespace

import pytest

from ottla.celery._internal.chords import Added, Chord, Returned, Sized
from ottla.client import ANY, ConflictError


class KilledError(Exception):
    pass


class MemoryStore:
    """Calls ``between`` before each request, where other workers can run or this one can die."""

    def __init__(self, between=lambda: None):
        self.records, self.between, self.records_read = defaultdict(list), between, 0

    def put(self, key, value, if_offset=ANY, origins=()):
        self.between()
        offset = len(self.records[key])
        if if_offset not in {ANY, offset - 1}:
            raise ConflictError
        self.records[key].append(SimpleNamespace(key=key, value=value, offset=offset))
        return offset

    def put_once(self, values, if_absent):
        self.between()
        for key, value in () if self.records[if_absent] else values.items():
            self.records[key].append(
                SimpleNamespace(key=key, value=value, offset=len(self.records[key]))
            )

    def get_many(self, keys):
        found = {}
        for key in keys:
            self.between()
            found |= {last.key: last for last in self.records[key][-1:]}
        return found

    def history(self, last, after):
        self.between()
        found = self.records[last.key][0 if after is None else after + 1 : last.offset + 1]
        self.records_read += len(found)
        return found


def member(index, *, has_failed=False):
    return Returned(f"task {index}", index, has_failed, b"")


def sized(size, store=None):
    chord = Chord(store or MemoryStore(), b"chord")
    chord.note(Sized(size))
    return chord


def bodies_sent(seed, *, kills):
    """Tasks interrupt each other at random. A killed one is redelivered, and some run twice."""
    chance, store, bodies = random.Random(seed), MemoryStore(), []
    size = chance.randint(1, 30)
    chord, waiting = sized(size, store), list(range(size))
    if kills:
        waiting += chance.choices(waiting, k=chance.randrange(size))

    def run():
        index = waiting.pop(chance.randrange(len(waiting)))
        try:
            if members := chord.join(member(index)):
                between()
                bodies.append(members)
                chord.close()
        except KilledError:
            waiting.append(index)

    def between():
        if waiting and chance.random() < 0.2:
            run()
        if kills and chance.random() < 0.15:
            raise KilledError

    store.between = between
    while waiting:
        run()
    assert all(each == list(map(member, range(size))) for each in bodies), seed
    return len(bodies)


def test_concurrent_members_send_one_body():
    assert {bodies_sent(seed, kills=False) for seed in range(200)} == {1}


@pytest.mark.extended
def test_body_is_neither_lost_nor_early_under_kills_and_duplicates():
    assert all(bodies_sent(seed, kills=True) for seed in range(500))


def test_duplicate_of_another_member_leaves_a_claimed_body_to_its_claimant():
    chord = sized(2)

    assert [bool(chord.join(member(each))) for each in (0, 1, 0, 1)] == [False, True, False, True]


def test_closed_chord_ignores_duplicates_until_it_is_applied_again():
    chord = sized(1)
    chord.join(member(0))
    chord.close()

    assert chord.join(member(0)) is None
    chord.note(Sized(1))
    assert chord.join(member(0)) == [member(0)]


@pytest.mark.parametrize("failures", [(True, False), (False, True)])
def test_success_of_a_member_outranks_its_failure(failures):
    chord = sized(2)
    for has_failed in failures:
        chord.join(member(0, has_failed=has_failed))

    assert chord.join(member(1)) == [member(0), member(1)]


def test_task_that_was_added_but_never_sent_is_not_awaited():
    chord = sized(1)
    chord.add("task 1", "task 0")  # and the worker dies
    chord.add("task 2", "task 0")
    chord.confirm("task 2", "task 0")

    assert chord.join(member(0)) is None
    assert chord.join(member(2)) == [member(0), member(2)]


def test_task_that_was_sent_just_before_its_adder_died_counts_if_it_returns():
    chord = sized(1)
    chord.add("task 1", "task 0")

    assert chord.join(member(1)) is None
    assert chord.join(member(0)) == [member(0), member(1)]


def test_lazily_added_task_is_awaited():
    chord = sized(1)
    chord.add("task 1", "task 0")

    assert chord.join(member(0), lazy=["task 1"]) is None
    assert chord.join(member(1)) == [member(0), member(1)]


def test_task_that_is_added_twice_after_a_tally_is_awaited_once():
    chord = sized(20)
    for index in range(19):
        chord.join(member(index))
    for _ in range(2):
        chord.add("task 20", "task 19")
    chord.confirm("task 20", "task 19")
    chord.join(member(19))

    assert len(chord.join(member(20))) == 21


@pytest.mark.extended
@pytest.mark.parametrize("grows", [False, True])
def test_reads_are_linear_in_the_size_also_with_duplicates_and_added_tasks(grows):
    store, size = MemoryStore(), 1000
    chord = sized(1 if grows else size, store)
    for index in range(size - 1):
        if grows:
            chord.note(Added(f"task {index + 1}"))
        for _ in range(1 if grows else 2):
            assert chord.join(member(index)) is None

    assert len(chord.join(member(size - 1))) == size
    assert store.records_read < 30 * size
