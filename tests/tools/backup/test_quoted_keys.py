"""A restored topic takes a UUID as a key only if its source could have no quoted keys."""

from uuid import UUID

import msgspec
import pytest

from ottla.client import Keys, Producer
from ottla.storage.chunks.description import DescribedTopic, Description
from ottla.tools.backup.archive_selection import with_key_marks
from tests.tools.backup.test_format import SAMPLE

ID = UUID(int=7)


async def send(cluster, topic, **options):
    async with Producer(cluster.address, **options) as producer:
        await producer.send_and_wait(topic, b"v", key=ID, partition=0)
    return (await cluster.records(topic))[-1].key


async def test_topic_of_an_old_backup_takes_only_the_quoted_form(world, source):
    world.store = SAMPLE
    await world.restore_topic(source, "web", "copy", number=1)

    with pytest.raises(TypeError, match="topic copy may have keys of type UUID"):
        await send(source, "copy")
    assert await send(source, "copy", key_serializer=msgspec.json.encode) == f'"{ID}"'.encode()


@pytest.mark.extended
async def test_restored_topics_keep_their_forms(world, source):
    await source.create("plain")
    await source.create("marked", quoted_keys="true", key_index="true")
    await world.back_up(source)
    for name in ("plain", "marked"):
        await world.restore_topic(source, name, f"{name}-copy")

    assert await send(source, "plain-copy") == str(ID).encode()
    async with Keys("marked-copy", source.address) as keys:
        assert await keys.get(str(ID)) is None
        with pytest.raises(TypeError, match="in JSON's quotes"):
            await keys.get(ID)


@pytest.mark.parametrize("has_key_marks", [False, True])
def test_topics_of_an_archive_without_marks_are_all_marked(has_key_marks):
    description = Description(brokers={0: ""}, next_schema_id=1, has_key_marks=has_key_marks)

    (topic,) = with_key_marks(description, [DescribedTopic(name="web", topic_id=ID)])

    assert ("quoted.keys" in topic.configs) != has_key_marks
