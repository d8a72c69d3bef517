"""Whole brokers, in virtual time, serve many clients that publish one record at a time."""

from ottla.cluster.api.publish import Publication, RecordToPublish
from tests.simulation.small_cluster import running_cluster


def publish(machine, *, rounds):
    """Start clients, and return for each a list that gets its positions."""
    process, clients = machine.process, [[] for _ in range(24)]

    async def client(partition, results):
        for _ in range(rounds):
            request = Publication("web", [RecordToPublish(value=b"v")], partition=partition)
            (position,) = (await process.broker.services.publish.publish(request)).positions
            results.append(position)

    def start():
        for number, results in enumerate(clients):
            process.spawn(client(number % 3, results))

    process.run("publish", start)
    return clients


def test_records_are_appended_once_and_in_order_although_a_leader_is_killed():
    with running_cluster() as cluster:
        killed = cluster.choose(controller=False)
        clients = [
            results
            for machine in cluster.machines
            if machine is not killed
            for results in publish(machine, rounds=20)
        ]
        while len(clients[0]) < 5:
            cluster.wait(1)
        killed.kill(power=False)
        cluster.until(lambda: all(len(results) == 20 for results in clients), 30_000)
        assert all(results == sorted(results) for results in clients)
        positions = sorted(each for results in clients for each in results)
        assert positions == [(p, o) for p in range(3) for o in range(len(positions) // 3)]
