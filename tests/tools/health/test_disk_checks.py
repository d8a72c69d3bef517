"""The finding for a disk names what takes its space, and advises only what frees enough of it."""

import shlex

import pytest

from ottla.client.admin.queue_state import QueueDescription
from ottla.client.admin.share_groups import QueuePartition
from ottla.model.administration import ArchiveStatus, DirectoryContents, HostedPartition
from ottla.model.ids import TopicPartition
from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.replacing import replace
from ottla.tools.health.disk_checks import check_inodes, check_space
from tests.tools.health.test_checks import BROKERS, GB, SOUND, answered, partition, topic

WEB = TopicPartition("web", 0)
EXPIRING = {"retention.ms": "604800000", "cleanup.policy": "delete", "segment.bytes": str(GB)}
ARCHIVED = {**EXPIRING, "remote.storage.enable": "true"}


def answer(broker_id=0, *, web=900 * GB, free=50 * GB, name=WEB, archive=None, **changes):
    """A disk of 1 TB with a partition of 1,000 records; ``changes`` are for its directory."""
    hosted = HostedPartition(
        topic_partition=name,
        size_bytes=web,
        segments=3,
        log_start_offset=0,
        log_end_offset=1_000,
        durable_end_offset=1_000,
        high_watermark=1_000,
        archive=archive,
    )
    sound = answered(broker_id, free=free, **changes.pop("machine", {}))
    changes = {"partitions": (hosted,), "contents": DirectoryContents(live_bytes=web), **changes}
    directory = replace(sound.broker.log_directories[0], **changes)
    return replace(sound, broker=replace(sound.broker, log_directories=(directory,)))


def facts_of(*answers, settings=EXPIRING, name="web", replicas=(0,), **changes):
    answers = answers or (answer(),)
    part = replace(partition(in_sync=replicas), replicas=replicas)
    cluster = replace(SOUND.cluster, metadata_level=LATEST_LEVEL, brokers=BROKERS[: len(answers)])
    facts = replace(
        SOUND,
        cluster=cluster,
        topics=(topic(name, part),),
        answers={each.broker.broker_id: each for each in answers},
        topic_settings={name: settings},
    )
    return replace(facts, **changes)


def found(*answers, **changes):
    (finding,) = check_space(facts_of(*answers, **changes))
    return finding


def test_size_limit_states_what_it_frees_and_deletes():
    finding = found()

    assert finding.problem.endswith(
        "Space used: topic web 900.0 GB, files that are not the broker's 50.0 GB."
    )
    assert finding.command == "ottla topic alter web --config retention.bytes=730000000000"
    assert "frees about 170.0 GB here" in finding.remedy
    assert "deletes about the oldest 188 of its 1,000 records on all brokers" in finding.remedy


def test_group_that_has_not_read_the_topic_is_named():
    assert "Group late (7 records) has not read" in found(unread={"web": {"late": 7}}).remedy


@pytest.mark.parametrize(
    "setting",
    [
        "retention.ms=-1",
        "retention.ms=315360000000",
        "retention.ms=unseen",
        "key.index=true",
        "cleanup.policy=compact",
        "cleanup.policy=compact,delete",
        "cleanup.policy=",
        "remote.storage.enable=true",
        "restore.incomplete=true",
        "mirror.source=kafka://old:9092",
    ],
)
def test_topic_that_is_meant_to_keep_its_records_is_not_expired(setting):
    finding = found(settings=EXPIRING | dict([setting.split("=")]))

    assert not finding.command
    assert "Do not shorten the retention of topic web" in finding.remedy


@pytest.mark.parametrize("name", ["__scheduled_records", "celery---results"])
def test_topic_of_the_brokers_or_of_celery_is_not_expired(name):
    assert not found(answer(name=TopicPartition(name, 0)), name=name).command


def test_nothing_is_expired_unless_all_readers_were_seen():
    assert not found(has_all_readers=False).command


def queue(start_offset, *, name="web", keeps="true"):
    partitions = [
        QueuePartition(topic_partition=WEB, start_offset=start_offset, waiting=1_000 - start_offset)
    ]
    return (
        QueueDescription(
            name=name,
            members=(),
            partitions=partitions,
            configs={KEEP_UNFINISHED: keeps},
            dead_letter_ids=(),
        ),
    )


def test_backlog_needs_workers():
    finding = found(queues=queue(0))

    assert finding.remedy.startswith("Start or add workers for queue web")
    assert not finding.command


def test_only_finished_jobs_count_as_freed():
    finding = found(queues=queue(100))

    assert finding.remedy.startswith("Delete the finished jobs of queue web")
    assert "frees about 70.0 GB" in finding.remedy


def test_finished_jobs_stay_for_a_subscriber():
    assert not found(queues=(*queue(1_000), *queue(0, name="subscriber"))).command


@pytest.mark.parametrize("changes", [{"keeps": "false"}, {"name": "subscriber"}])
def test_jobs_that_retention_would_delete_are_not_expired(changes):
    assert not found(queues=queue(0, **changes)).command


def test_topic_is_not_expired_for_the_files_of_another_program():
    finding = found(answer(web=300 * GB))

    assert "Space used: files that are not the broker's 650.0 GB, topic web" in finding.problem
    assert finding.remedy.startswith("Remove 60.0 GB of the files that are not the broker's")
    assert not finding.command


def test_older_broker_does_not_tell_its_own_files_from_others():
    assert "files other than topics 650.0 GB" in found(answer(web=300 * GB, contents=None)).problem


def test_nothing_is_blamed_if_the_broker_did_not_list_its_replicas():
    finding = found(answer(partitions=(), contents=None))

    assert "Space used" not in finding.problem
    assert not finding.command


@pytest.mark.parametrize(
    ("field", "problem", "remedy"),
    [
        ("deleted_bytes", "deleted files that await removal 100.0 GB", "Wait"),
        ("kept_bytes", "kept directories 100.0 GB", "*-stray"),
        ("archive_cache_bytes", "the archive's cache 100.0 GB", "archive.cache.bytes"),
    ],
)
def test_other_files_of_the_broker_go_before_any_record(field, problem, remedy):
    contents = DirectoryContents(live_bytes=850 * GB, **{field: 100 * GB})
    finding = found(answer(web=850 * GB, contents=contents))

    assert problem in finding.problem
    assert remedy in finding.remedy
    assert not finding.command


def archived(end_offset, **changes):
    return answer(
        archive=ArchiveStatus(
            archived_bytes=GB,
            end_offset=end_offset,
            local_start_offset=0,
            waiting_bytes=0,
            waiting_ms=0,
            upload_error="",
            **changes,
        )
    )


def test_archived_topic_gets_a_local_retention():
    assert "--config local.retention.bytes=" in found(archived(900), settings=ARCHIVED).command


@pytest.mark.parametrize("broker", [archived(10), archived(900, read_error="a chunk is lost")])
def test_local_retention_needs_enough_records_in_a_sound_archive(broker):
    assert not found(broker, settings=ARCHIVED).command


def spacious(broker_id, free=1000 * GB):
    return answer(broker_id, web=0, free=free, partitions=(), contents=None)


CROWDED = answer(web=500 * GB)


def test_move_goes_before_a_deletion():
    command = found(CROWDED, spacious(1)).command

    assert command == "ottla topic reassign web --partition 0 --replicas 1"


def test_move_does_not_fill_the_receiver():
    assert "reassign" not in found(CROWDED, spacious(1, free=600 * GB)).command


@pytest.mark.parametrize(
    ("third", "moves"),
    [({"rack": "c"}, True), ({"rack": "b"}, False), ({"is_draining": True}, False)],
)
def test_move_keeps_the_racks_and_avoids_draining_brokers(third, moves):
    facts = facts_of(CROWDED, answer(1, web=500 * GB, free=400 * GB), spacious(2), replicas=(0, 1))
    changes = ({"rack": "a"}, {"rack": "b"}, third)
    brokers = tuple(replace(each, **it) for each, it in zip(BROKERS, changes, strict=True))

    (finding,) = check_space(replace(facts, cluster=replace(facts.cluster, brokers=brokers)))

    assert ("--replicas 2,1" in finding.command) == moves


def test_brokers_on_one_disk_are_one_finding_and_do_not_blame_each_other():
    answers = [answer(each, web=310 * GB, machine={"machine_id": "same"}) for each in range(3)]
    finding = found(*answers, replicas=(0, 1, 2))

    assert finding.problem.startswith("The disk of broker 0, 1, 2 with")
    assert "Space used: topic web 930.0 GB" in finding.problem
    assert "retention.bytes=250000000000" in finding.command


def test_name_that_looks_like_an_option_goes_last():
    command = found(answer(name=TopicPartition("-web", 0)), name="-web").command

    assert shlex.split(command)[3:] == ["--config", "retention.bytes=730000000000", "--", "-web"]


def test_full_disk_with_free_space_is_not_blamed_on_a_topic():
    finding = found(answer(web=400 * GB, free=500 * GB, is_full=True))

    assert "inodes" in finding.remedy
    assert not finding.command


@pytest.mark.parametrize(("files", "remedy"), [(20, "other programs"), (900, "segment.bytes")])
def test_exhausted_inodes_are_a_finding_of_their_own(files, remedy):
    contents, inodes = DirectoryContents(files=files), {"disk_inodes": 1_000}
    facts = facts_of(answer(free=500 * GB, is_full=True, contents=contents, machine=inodes))

    (finding,) = (*check_space(facts), *check_inodes(facts))

    assert "has 0 of 1,000 inodes free" in finding.problem
    assert remedy in finding.remedy
    assert not finding.command
