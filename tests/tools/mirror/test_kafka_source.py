"""The client of Kafka's protocol reads what a broker has, and the commands print what it finds."""

import asyncio
import json
import ssl
from contextlib import closing

import pytest

from ottla.cli.main import run
from ottla.client import Consumer
from ottla.common.config.addresses import Address
from ottla.model.errors import AuthenticationError
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from ottla.tools.mirror.errors import SourceUnavailableError
from ottla.tools.mirror.kafka.properties import Access, Login
from ottla.tools.mirror.kafka.source import KafkaSource
from ottla.tools.mirror.leftovers import leftovers
from ottla.tools.mirror.source import Bounds, SourceSetting
from tests.support.polling import until

WEB = TopicPartition("web", 0)


async def access_to(cluster):
    (listener,) = (await cluster.admin.describe_broker()).kafka_listeners
    return Access(servers=(Address(listener.host, listener.port),))


@pytest.fixture
async def old(move):
    """Offsets 0 and 1 are deleted, 2 is aborted, 4 is plain, and a transaction is open at 5."""
    old = await move.world.start()
    await old.create("web", 2, retention_ms="-1")
    await old.write("web", b"a", b"b")
    await old.admin.delete_records({WEB: 2})
    producer = await old.producer(transactional_id="shop")
    await producer.begin_transaction()
    await producer.send_and_wait("web", b"aborted", partition=0)
    await producer.abort_transaction()
    await producer.begin_transaction()
    await producer.send_and_wait("web", b"other", partition=1)  # after the abort's marker
    await old.write("web", b"plain")
    await producer.send_and_wait("web", b"open", partition=0)
    await old.admin.alter_group_offsets("billing", {WEB: 4})
    with closing(KafkaSource(await access_to(old))) as move.old:
        yield old


@pytest.mark.extended
async def test_source_describes_the_cluster(move, old):
    source = move.old
    cluster = await source.describe()
    place, _ = cluster.topics["web"].places

    assert list(cluster.topics) == ["web"]
    assert await source.bounds([place]) == {place: Bounds(2, 5, 6)}
    assert await source.epoch_ends({place: place.leader_epoch}) == {place: 6}
    assert (
        SourceSetting("retention.ms", "-1", is_default=False)
        in (await source.settings(["web"]))["web"]
    )
    assert (await source.sizes())[WEB] > 0
    assert await source.groups() == {"billing": False}
    assert (await source.offsets("billing", is_stable=True))[WEB].offset == 4


async def test_source_names_the_topics_that_members_read(move, old):
    async with Consumer("web", bootstrap_servers=old.address, group_id="audit"):
        await move.old.describe()

        async def is_reading():
            await move.old.groups()
            return await move.old.topics_read_by("audit") == {"web"}

        await until(is_reading, interval_s=0.02)


async def test_waiting_scheduled_records_are_named(move, old):
    producer = await old.producer()
    await producer.send("web", b"reminder", delay=3_600)
    await producer.flush()
    cluster = await move.old.describe()

    (text,) = await leftovers(move.target, move.old, cluster, ["web"])

    assert "web has 1 record waiting" in text
    assert await leftovers(move.target, move.old, cluster, ["other"]) == []


async def test_status_of_a_topic_that_only_has_the_sources_name_fails(move, old, capfd):
    await move.new.create("web")
    words = ("mirror", "status", "web", "--from", move.old.address)

    await move.ottla(*words, "--json", status=1)

    assert json.loads(capfd.readouterr().out)["topics_without_copy"] == ["web"]


@pytest.mark.extended
@pytest.mark.parametrize("leaders", [[(0, 1), (0, 3)], [(1, 0), (0, 1)], [(-1, 1), (-1, 1)]])
async def test_groups_are_not_listed_while_their_coordinator_changes(old, leaders):
    seen = iter(leaders)

    class MovingSource(KafkaSource):
        async def _group_leaders(self, _address):
            return {0: next(seen)}

    with closing(MovingSource(await access_to(old))) as source:
        await source.describe()
        with pytest.raises(SourceUnavailableError, match="partition 0 of __consumer_offsets"):
            await source.groups()


@pytest.mark.extended
@pytest.mark.parametrize("change", [{"leader_epoch": 7}, {"leader": -1}])
async def test_requests_for_another_leader_fail(move, old, change):
    place = (await move.old.describe()).topics["web"].places[0]._replace(**change)

    outcomes = [
        await move.old.bounds([place]),
        await move.old.epoch_ends({place: 0}),
        await move.old.fetch({place: 2}, size_bytes=MIB, partition_bytes=MIB),
    ]

    assert [type(each[place]) for each in outcomes] == [SourceUnavailableError] * 3


async def test_commands_show_the_blockers_and_what_force_loses(move, old, capfd):
    async def ottla(*words, status=0):
        capfd.readouterr()
        words = ["mirror", *words, "--bootstrap", move.new.address]
        assert await asyncio.to_thread(run, words) == status
        return "".join(capfd.readouterr())

    async def is_copied():
        return (await move.target.bounds([WEB])).get(WEB, range(0)).stop == 5

    assert "1 topic with 2 partitions" in await ottla("run", "--from", move.old.address, "--check")
    assert "no copies" in await ottla("status", status=1)
    async with move.mirror():
        await until(is_copied, interval_s=0.01)

    document, _ = json.JSONDecoder().raw_decode(await ottla("status", "web", "--json", status=1))
    (topic,) = document["topics"]
    assert [each["lag"] for each in topic["partitions"]] == [1, 1]
    assert "web-0, web-1: a transaction is open" in await ottla("status", status=1)
    assert await move.records("web") == [(4, b"plain")]

    lost = ("--from", "kafka://" + move.new.address)  # a port that does not speak Kafka's protocol
    assert "add --force" in await ottla("promote", "web", *lost, status=1)
    forced = ("promote", "--all", "--force", *lost)
    assert "add --yes" in await ottla(*forced, status=1)
    assert "promoted web\nlost: web: every" in await ottla(*forced, "--yes")
    assert "has been promoted" in await ottla("promote", "web")
    assert "has no topic we.*" in await ottla("promote", "we.*", status=1)


@pytest.mark.parametrize(
    ("change", "kind", "words"),
    [
        (
            {"tls": ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)},
            SourceUnavailableError,
            "security.protocol",
        ),
        ({"login": Login("PLAIN", "ann", "secret")}, AuthenticationError, "does not offer PLAIN"),
    ],
)
async def test_wrong_protocol_is_explained(move, change, kind, words):
    source = KafkaSource(replace(await access_to(move.new), **change))

    with closing(source), pytest.raises(kind, match=words):
        await source.describe()
