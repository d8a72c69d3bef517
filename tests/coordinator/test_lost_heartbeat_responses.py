"""Members converge although responses are lost, and their next heartbeats are not full ones."""

import random

import pytest

from tests.coordinator.consumer_world import Client, ConsumerWorld, settle


def beat(client, *, is_lost=False):
    """Send a heartbeat as librdkafka does, which repeats the same fields after a timeout."""
    world, owned = client.world, client.owned if client.tells else None
    answer = world.beat(
        world.request(client.member_id, client.epoch, owned=owned, may_miss_responses=True)
    )
    if not is_lost:
        client.tells = False
        client.take(answer)
    return answer


@pytest.fixture
def world():
    return ConsumerWorld(orders=4)


def test_lost_revocation_is_sent_again(world):
    first = Client(world, "a", "orders").join()
    settle(world, first)
    Client(world, "b", "orders").join()
    world.wait(1_000)

    beat(first, is_lost=True)
    beat(first)

    assert len(first.has) == 2


def test_member_that_missed_its_new_epoch_is_not_fenced(world):
    first, second = Client(world, "a", "orders").join(), Client(world, "b", "orders").join()
    settle(world, first, second)
    second.leave()
    world.wait(1_000)

    beat(first, is_lost=True)
    beat(first)

    assert len(first.has) == 4


def test_assignment_is_not_sent_again_once_the_member_has_reported_it(world):
    first = Client(world, "a", "orders").join()

    assert [beat(first).assignment for _ in range(2)] == [None, None]


@pytest.mark.parametrize("seed", range(30))
def test_each_partition_has_one_owner_whichever_single_responses_are_lost(seed):
    chance, world = random.Random(seed), ConsumerWorld(orders=12)
    clients = []
    for number in range(8):
        if len(clients) > 1 and chance.random() < 0.3:
            clients.pop(chance.randrange(len(clients))).leave()
        else:
            clients.append(Client(world, f"m{number}", "orders").join())
        for _ in range(4):
            world.wait(1_000)
            for client in chance.sample(clients, len(clients)):
                if chance.random() < 0.5:
                    beat(client, is_lost=True)
                beat(client)
                owned = [name for each in clients for name in each.has]
                assert len(owned) == len(set(owned))
        assert len(owned) == 12
