"""A fair queue shares time equally, and forgets clients that have left, but not what they owe."""

import random
import weakref
from collections import deque
from itertools import count, permutations

import pytest

from ottla.common.runtime.fair_queue import JOINING_S, POSITIONS_MAX, FairQueue

COST_MAX_S = 0.01


class Client:
    pass


def serve(queue, client, used_s):
    queue.add(client, None)
    queue.take()
    queue.charge(used_s)


def generated_turns(seed):
    """Yield each turn's client and cost, and the clients that have no item waiting after it.

    Each client has its own cost, and changes between pausing, one item at a time, and many.
    """
    chance, queue, numbers = random.Random(seed), FairQueue(), count()
    waiting = {client: deque() for client in "abcd"}
    costs_s = {client: chance.choice([0.1, 0.3, 1]) * COST_MAX_S for client in waiting}
    depths = dict.fromkeys(waiting, 1)
    for _ in range(1_000):
        if chance.random() < 0.03:
            depths[chance.choice("abcd")] = chance.choice([0, 1, 5])
        for client, items in waiting.items():
            while len(items) < depths[client]:
                items.append((client, next(numbers)))
                queue.add(client, items[-1])
        assert queue.size == sum(map(len, waiting.values()))
        if queue.size:
            client, _ = item = queue.take()
            assert item == waiting[client].popleft()
            queue.charge(costs_s[client])
            yield client, costs_s[client], {each for each in waiting if not waiting[each]}


@pytest.mark.parametrize("seed", range(10))
def test_no_client_gains_more_than_two_turns_on_one_that_is_waiting(seed):
    leads_s = dict.fromkeys(permutations("abcd", 2), 0.0)

    for served, cost_s, idle in generated_turns(seed):
        for (client, other), lead_s in leads_s.items():
            gain_s = cost_s * ((served == client) - (served == other))
            leads_s[client, other] = 0 if other in idle else max(0, lead_s + gain_s)

        assert max(leads_s.values()) <= 2 * (COST_MAX_S + JOINING_S)


def test_clients_that_come_and_go_are_forgotten():
    queue, remembered = FairQueue(), weakref.WeakSet()

    for _ in range(3_000):
        remembered.add(client := Client())
        serve(queue, client, 0.001)

    assert len(remembered) < 200


def test_client_that_used_much_time_still_goes_last_after_many_others_have_left():
    queue = FairQueue()
    serve(queue, "heavy", 10)
    for client in range(3_000):
        serve(queue, client, 0.001)

    queue.add("heavy", "of the heavy client")
    queue.add("light", "of the light client")

    assert queue.take() == "of the light client"


@pytest.mark.extended
def test_idle_clients_that_are_ahead_of_the_queue_are_bounded():
    queue, remembered = FairQueue(), weakref.WeakSet()

    for _ in range(2 * POSITIONS_MAX):
        remembered.add(client := Client())
        serve(queue, client, 1_000)
        assert len(remembered) <= POSITIONS_MAX
