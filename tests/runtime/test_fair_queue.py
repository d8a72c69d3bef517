"""A fair queue forgets clients that have left, but not what they still owe."""

import weakref

from ottla.runtime.fair_queue import POSITIONS_MAX, FairQueue


class Client:
    pass


def serve(queue, client, used_s):
    queue.add(client, None)
    queue.take()
    queue.charge(used_s)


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


def test_idle_clients_that_are_ahead_of_the_queue_are_bounded():
    queue, remembered = FairQueue(), weakref.WeakSet()

    for _ in range(2 * POSITIONS_MAX):
        remembered.add(client := Client())
        serve(queue, client, 1_000)
        assert len(remembered) <= POSITIONS_MAX
