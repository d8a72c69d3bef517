"""A cluster is restored from its archive alone, and no object takes more than its own records."""

import asyncio
import re

import pytest

from ottla.model.administration import ConfigResource
from ottla.model.replacing import replace
from ottla.storage.chunks.description import (
    decode_description,
    json_line,
    parse_description_name,
    with_checksum,
)
from ottla.storage.uuid_text import uuid_to_text
from ottla.tools.backup.calls import Calls
from ottla.tools.backup.errors import DamagedBackupError
from ottla.tools.backup.restore_archive import ArchiveWriter
from ottla.tools.backup.restore_topic import restore_topic
from ottla.tools.health.checks import examine
from simulation.machines.store import SimulatedStore
from tests.integration.advice.conftest import user  # noqa: F401
from tests.tools.backup.lost_cluster import (
    ARCHIVED,
    SECRET,
    committed_records,
    described,
    lose_a_cluster,
    records_in,
    records_on,
    restore,
    select,
    start_archiving,
    store_with,
    until_described,
)
from tests.tools.backup.world import eventually, unreported
from tests.tools.health.test_checks import SOUND

FAULTS = pytest.mark.parametrize("fault", ["lose", "damage", "deny"])


@pytest.fixture(scope="module")
def lost():
    return asyncio.run(lose_a_cluster())


@pytest.fixture
def run_restore(user, tmp_path):  # noqa: F811
    def run(objects, *options, within="", status=0):
        for name, content in objects.items():
            path = tmp_path / "archive" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
        source = tmp_path / "archive" / within
        return user.run("restore", source, "--data", tmp_path / "new", *options, status=status)

    return run


def without(objects, part):
    return {name: content for name, content in objects.items() if part not in name}


def only(objects, part):
    return {name: content for name, content in objects.items() if part in name}


def id_of_web(lost):
    return uuid_to_text(described(lost)["web"].topic_id)


def prefix_of(lost):
    return min(lost.objects).partition("/")[0]


def rewritten(objects, change, **of_name):
    """Return the topics' description with a change."""
    changed = {}
    for name, content in only(objects, ".topics").items():
        it = change(decode_description(content))
        new_name = f"{name.rpartition('/')[0]}/{parse_description_name(name)._replace(**of_name)}"
        changed[new_name] = with_checksum(map(json_line, (replace(it, topics=()), *it.topics)))
    return changed


def outcome(store, **options):
    """Restore as the messages advise; return the selection, its records and its warnings."""
    selection = select(store, **options)
    try:
        selection.check_complete()
        disk = restore(selection)
    except DamagedBackupError as error:
        assert "--skip-damaged" in str(error)  # noqa: PT017
        selection = select(store, **options)
        selection.skip_damaged(unreported)
        disk = restore(selection)
    assert not {"put", "create", "delete"} & store.calls.keys()
    records = {number: records_on(disk, number) for number in range(3)}
    return selection, records, "\n".join(selection.warnings(now_ms=0))


def check_loss(name, content, expected, records, warnings):
    own = records_in(content) if name.endswith(".log") else []
    for number, wanted in expected.items():
        assert records[number] == [each for each in wanted if each not in own], name
        named = re.findall(rf"offsets (\d+) to (\d+) of web-{number}", warnings)
        for offset in (each.offset for each in wanted if each in own):
            assert any(int(first) <= offset <= int(last) for first, last in named), name


@pytest.mark.extended
@FAULTS
def test_each_object_takes_only_its_own_records_which_are_named(lost, fault):
    assert {name.rpartition(".")[2] for name in lost.objects} > {"log", "page", "topics", "schemas"}
    intact = select(store_with(lost.objects)).metadata.image
    for name, content in lost.objects.items():
        store = store_with(lost.objects)
        getattr(store, fault)(name)

        selection, records, warnings = outcome(store)

        check_loss(name, content, lost.records, records, warnings)
        assert selection.metadata.image.registry == intact.registry
        assert selection.metadata.image.topics["web"].configs == intact.topics["web"].configs


@pytest.mark.extended
@FAULTS
def test_without_a_description_each_object_also_takes_only_its_own_records(lost, fault):
    objects = only(lost.objects, id_of_web(lost))
    for name, content in objects.items():
        store = store_with(objects)
        getattr(store, fault)(name)

        _, records, warnings = outcome(store, names={id_of_web(lost): "web:3"})

        assert "deleted records return" in warnings
        records[0] = [each for each in records[0] if not each.value.startswith(b"deleted")]
        check_loss(name, content, lost.records, records, warnings)


@pytest.mark.parametrize("field", [b'name":"', b'size_bytes":', b'crc32c":', b'height":'])
def test_a_wrong_digit_in_an_undescribed_root_loses_nothing(lost, field):
    objects = only(lost.objects, id_of_web(lost))
    (root,) = only(only(objects, "/1/"), ".page")
    changed = bytearray(objects[root])
    changed[re.search(field + rb"\d+", changed).end() - 1] ^= 1
    store = store_with(objects | {root: bytes(changed)})

    assert outcome(store, names={id_of_web(lost): "web:3"})[1][1] == lost.records[1]


def test_a_damaged_last_chunk_that_nothing_names_is_reported(lost):
    store = store_with(only(only(lost.objects, id_of_web(lost)), ".log"))
    (last,) = only(store.objects, "/1/")
    store.damage(last)

    assert f"{last} is unreadable" in outcome(store, names={id_of_web(lost): "web:3"})[2]


def test_a_transaction_is_restored_although_its_marker_was_not_archived(lost):
    chunks = without(only(only(lost.objects, id_of_web(lost)), ".log"), f"/{10:020}-")

    _, records, _ = outcome(store_with(chunks), names={id_of_web(lost): "web:3"})

    assert records[0][-1].value == b"commit_transaction"


def test_chunks_and_one_copy_of_the_description_are_enough(lost):
    objects = only(lost.objects, ".log") | only(lost.objects, "/description-copy/")

    assert outcome(store_with(objects))[1:] == (lost.records, "")


@pytest.mark.extended
@pytest.mark.parametrize("has_archive", [False, True])
async def test_the_new_cluster_has_the_records_settings_and_schemas(lost, world, has_archive):
    store = store_with(lost.objects)
    selection = await asyncio.to_thread(select, store)
    disk = restore(
        selection, archive=ArchiveWriter(selection, store, Calls()) if has_archive else None
    )

    new = await start_archiving(world, store, disk)

    assert {number: await committed_records(new, number) for number in range(3)} == lost.records
    assert await new.bounds("web") == range(2, 11)
    assert await new.registry.ok("GET", "/schemas") == lost.schemas
    web = ConfigResource.topic("web")
    settings = {each.key: each.value for each in (await new.admin.describe_configs([web]))[web]}
    assert (settings["retention.ms"], settings["local.retention.ms"]) == ("3600000000", "1")
    assert only(store.objects, prefix_of(lost)) == lost.objects


@pytest.mark.extended
async def test_new_batches_have_unused_producer_ids_and_a_later_leader_epoch(lost, world):
    new = await world.start(restore(await asyncio.to_thread(select, store_with(lost.objects))))

    await new.write("web", b"new")

    *old, last = (each.header for each in await new.batches("web"))
    assert not any(each.has_producer for each in old)
    assert last.producer_id > lost.producer_id
    assert last.partition_leader_epoch > old[-1].partition_leader_epoch


@pytest.mark.extended
async def test_one_topic_is_restored_into_a_running_cluster(lost, source):
    selection = await asyncio.to_thread(select, store_with(lost.objects), topic="web")

    await restore_topic(source.admin, selection, "copy", advance=unreported)

    assert await source.records("copy") == lost.records[0]
    assert "restores no schemas" in "".join(selection.warnings(now_ms=0))


def test_the_archive_that_a_restore_writes_is_described_too(lost):
    selection, store = select(store_with(lost.objects)), SimulatedStore()
    restore(selection, archive=ArchiveWriter(selection, store, Calls()))

    assert records_on(restore(select(store)), 0) == lost.records[0]


def test_no_object_has_a_setting_with_free_text(lost):
    assert SECRET.encode() not in b"".join(lost.objects.values())


def test_uploads_after_the_description_are_restored_with_a_warning(lost):
    objects = without(lost.objects, ".topics") | only(lost.earlier, ".topics")

    _, records, warnings = outcome(store_with(objects))

    assert records[0][1:] == lost.records[0]
    assert "web-0 from offset 3" in warnings


def test_uploads_of_a_deposed_leader_are_not_restored(lost):
    def elected(it):
        return replace(it, topics=[replace(each, leader_epochs=(9, 9, 9)) for each in it.topics])

    objects = without(lost.objects, ".topics") | rewritten(lost.earlier, elected)

    assert [each.offset for each in outcome(store_with(objects))[1][0]] == [0, 1, 2]


def test_an_older_description_is_used_only_with_consent(lost, run_restore):
    objects = lost.earlier | lost.objects | dict.fromkeys(only(lost.objects, ".topics"), b"")

    assert "may return; --skip-damaged accepts" in run_restore(objects, status=1)
    assert "may return" in run_restore(objects, "--skip-damaged", "--yes")


def test_lost_schemas_are_reported_and_their_ids_stay_unused(lost):
    selection, _, warnings = outcome(store_with(without(lost.objects, ".schemas")))

    assert "schemas with ids from 1 on" in warnings
    assert selection.metadata.image.registry.next_id == 3


@pytest.mark.parametrize("is_within", [False, True])
def test_the_command_says_what_is_missing(lost, run_restore, is_within):
    printed = run_restore(lost.objects, within=prefix_of(lost) * is_within)

    for words in ("web-0 from offset 11", "not archived: local", "groups' offsets", "users"):
        assert words in printed
    assert "warning" not in printed


def test_one_of_several_clusters_is_chosen_as_the_message_says(lost, run_restore):
    other = {f"x{name}": content for name, content in lost.earlier.items()}
    choices = re.findall(r"--cluster=\S+", run_restore(lost.objects | other, status=1))

    assert "web-0 from offset 3," in run_restore({}, max(choices, key=len))


def test_the_source_is_restored_although_its_copy_has_deleted_the_topic(lost, run_restore):
    def deleted(it):
        return replace(it, brokers={0: "c0"}, topics=(), deleted=[t.topic_id for t in it.topics])

    of_copy = rewritten(lost.objects, deleted, generation=999, writer="c0")
    (choice,) = re.findall(r"--cluster=\S+", run_restore(lost.objects | of_copy, status=1))

    assert "web-0 from offset 11," in run_restore({}, choice)


def test_topics_without_a_description_are_listed_and_can_be_named(lost, run_restore):
    option = f"--name={id_of_web(lost)}="

    listed = run_restore(without(lost.objects, "/description"), status=1)

    assert f"{option}NAME  (2 partitions" in listed
    assert "from 2" in run_restore({}, f"{option}web:1", status=1)
    assert "internal" in run_restore({}, f"{option}__consumer_offsets", status=1)
    assert "web-1 from offset 1" in run_restore({}, f"{option}web", "--yes")


def test_a_deleted_topic_cannot_be_named(lost, run_restore):
    (name,) = (name for name, content in lost.objects.items() if b"deleted topic" in content)

    printed = run_restore(lost.objects, f"--name={name.split('/')[1]}=old", status=1)

    assert "no such topic" in printed


@pytest.mark.extended
async def test_doctor_warns_until_a_deletion_is_described(world):
    store = SimulatedStore()
    cluster = await start_archiving(world, store)
    await cluster.create("web", **ARCHIVED)
    await cluster.write("web", b"deleted")
    await until_described(cluster, store, "web")

    async def warns(expected):
        answer = replace(SOUND.answers[0], broker=await cluster.admin.describe_broker(0))
        findings = examine(replace(SOUND, answers={**SOUND.answers, 0: answer}))
        return any("archive's description" in each.problem for each in findings) == expected

    store.rejects = True
    await cluster.admin.delete_topics(["web"])
    await eventually(lambda: warns(expected=True))
    assert "web" in described(store)

    store.rejects = False
    await eventually(lambda: warns(expected=False))
    assert "web" not in described(store)
