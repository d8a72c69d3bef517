"""The schema registry's client, the asyncio worker, voters and move goals."""

import asyncio
import json
from contextlib import ExitStack

from harness import broker, raises

from ottla.client import (
    Admin, CompatibilityLevel, GoalProgress, IncompatibleSchemaError, MoveGoal, MoveGoalKind, MoveProgress,
    MovesDescription, NewTopic, NoSchemaRegistryError, Producer, Reference, RegisteredSchema, Schema,
    SchemaMismatchError, SchemaNotFoundError, SchemaRegistry, SchemaRegistryAccessError, SchemaRegistryError,
    SchemaRegistryUnavailableError, SchemaType, Worker, ConfigChange, ConfigResource,
)
from ottla.model.errors import OttlaError


def avro(name, **fields):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": k, "type": v} for k, v in fields.items()]})


async def schemas(servers):
    registry = SchemaRegistry.of_cluster(servers)
    money = Schema(SchemaType.AVRO, avro("Money", cents="long"))
    await registry.register("money", money)
    order = Schema(SchemaType.AVRO, avro("Order", price="Money"), (Reference("Money", "money", 1),))
    number = await registry.register("order", order, normalize=True)
    found = await registry.version("order")
    assert isinstance(found, RegisteredSchema) and found.guid and not found.has_contract
    assert (found.id, found.subject, found.version, found.schema.type) == (number, "order", 1, SchemaType.AVRO)
    (reference,) = (await registry.schema(number)).references
    assert (reference.name, reference.subject, reference.version) == ("Money", "money", 1)
    assert (await registry.look_up("money", money)).version == 1 and "cents" in money.text
    assert await registry.uses(number) == [("order", 1)] and await registry.versions("order") == [1]
    assert await registry.resolve(order) and await registry.resolved(number)
    assert await registry.codec(number) is registry.cached_codec(number)
    other = Schema(SchemaType.AVRO, avro("Money", cents="string"))
    assert await registry.check("money", other) and not await registry.check("money", money)
    with raises(IncompatibleSchemaError):
        await registry.register("money", other)
    with raises(SchemaNotFoundError):
        await registry.schema(999)
    await registry.register("json", Schema(SchemaType.JSON, '{"type": "string"}'))
    await registry.register("proto", Schema(SchemaType.PROTOBUF, 'syntax = "proto3"; message A { int32 a = 1; }'))
    assert await registry.delete_version("json", 1) == 1 and await registry.delete_subject("proto") == [1]
    for name in ("NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE", "FULL"):
        await registry.set_compatibility(CompatibilityLevel[name], "money")
    level = await registry.compatibility("money")
    assert level.is_backward and level.is_forward and list(level.versions_to_check([1, 2])) == [2]
    await registry.set_mode("READONLY", "money")
    assert await registry.mode("money") == "READONLY"
    direct = SchemaRegistry((await registry.urls())[0])
    assert await direct.subjects() == await direct.request("GET", "/subjects") == ["money", "order"]
    for kind in (NoSchemaRegistryError, SchemaRegistryAccessError, SchemaRegistryUnavailableError):
        assert issubclass(kind, SchemaRegistryError)
    for kind in (SchemaRegistryError, SchemaMismatchError):
        assert issubclass(kind, OttlaError) and kind.code and kind.name and kind.status
        assert not (kind.retriable or kind.refreshes_metadata)
    assert "price" in str(SchemaMismatchError("is not a number").inside("price"))
    assert SchemaRegistryAccessError("denied", 40301).is_forbidden


async def worker(servers):
    seen = asyncio.Queue()

    async def work(value: dict):
        await seen.put(value)

    background = Worker("jobs", work, bootstrap_servers=servers)
    assert background.is_async and not background.is_calling
    await background.start()
    async with Producer(servers) as producer:
        await producer.send("jobs", {"to": "a"})
    assert await seen.get() == {"to": "a"}
    await background.stop()


async def growth(admin, servers):
    assert await admin.add_voter(1) == [0, 1]
    assert await admin.remove_voter(1) == [0] == await admin.set_voters([0])
    await admin.create_topics([NewTopic("wide", 1, 1)])
    async with Producer(servers) as producer:
        for _ in range(20):
            await producer.send_and_wait("wide", bytes(500_000))
    await admin.alter_configs({ConfigResource.all_brokers(): [ConfigChange("follower.replication.throttled.rate", "1000")]})
    await admin.start_moves(MoveGoal(MoveGoalKind.REPLICATION_FACTOR, topic="wide", replication_factor=2, at_once=1))
    while not (found := await admin.describe_moves()).moves:
        await asyncio.sleep(0.05)
    (progress,) = [each for each in found.goals if each.goal.kind is MoveGoalKind.REPLICATION_FACTOR]
    (move,) = found.moves
    assert isinstance(found, MovesDescription) and found.metadata_offset > 0
    assert isinstance(progress, GoalProgress) and not (progress.problem or progress.waiting_partitions)
    goal = progress.goal
    assert (goal.topic, goal.replication_factor, goal.at_once) == ("wide", 2, 1) and goal.key
    assert goal.kind not in (MoveGoalKind.GROW, MoveGoalKind.FILL, MoveGoalKind.REBALANCE)
    assert not (goal.brokers or goal.absent_brokers) and isinstance(goal.has_started, bool)
    assert MoveGoal(MoveGoalKind.DRAIN, brokers=(1,)).broker_id == 1
    assert isinstance(move, MoveProgress) and move.topic_partition == ("wide", 0)
    assert (len(move.replicas_before), len(move.replicas)) == (1, 2) and move.copied_bytes <= move.total_bytes
    await admin.cancel_moves()
    await admin.create_topics([NewTopic("empty", 1, 2)])
    await admin.set_replication_factor("empty", 1)
    while len((await admin.describe_topics(["empty"]))[0].partitions[0].replicas) > 1:
        await asyncio.sleep(0.05)


async def main(servers, brokers):
    async with asyncio.timeout(300), Admin(servers) as admin:
        await schemas(servers)
        await worker(servers)
        described = await admin.describe_broker(0)
        assert not (described.accepts_unauthenticated_brokers or described.has_stalled_disk)
        assert not described.log_directories[0].is_stalled
        assert (await admin.describe_cluster()).brokers[0].schema_registry_url
        with raises(OttlaError):
            await admin.remove_group_members("missing", ["a"])
        brokers.enter_context(broker({"node.id": "1", "controller.quorum.bootstrap.servers": servers}))
        await growth(admin, servers)


if __name__ == "__main__":
    with broker({"auto.broker.fill.enable": "false"}) as ready, ExitStack() as others:
        asyncio.run(main(ready["grpc"], others))
    print("done")
