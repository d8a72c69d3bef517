"""A promotion succeeds only if all continues exactly, and each blocker's remedy leads there."""

import re
import shlex

import pytest

from ottla.client import Consumer
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.model.ids import TopicPartition
from ottla.model.mirroring import UNKNOWN_MOVE
from ottla.model.replacing import replace
from ottla.tools.backup.restore_topic import complete
from ottla.tools.mirror.errors import MirrorError, PartialOffsetsError
from ottla.tools.mirror.group_status import GroupState, GroupStatus
from ottla.tools.mirror.groups import OffsetCopier
from ottla.tools.mirror.origin import Options
from ottla.tools.mirror.preflight import preflight
from ottla.tools.mirror.settings import Selection
from ottla.tools.mirror.source import ShareProgress
from ottla.tools.mirror.survey import survey
from tests.support.polling import until

WEB = TopicPartition("web", 0)


@pytest.fixture
async def web(move):
    """The copy has five records, and the group ``billing`` is at offset 1 in both clusters."""
    move.old.create("web").write(*[b"a"] * 5)
    move.old.commit("billing", "web", 1)
    await move.copy("web")
    copier = OffsetCopier(move.old, move.target, print, fresh_s=None)
    await copier.copy(await move.copies())
    return copier


async def verdict(move, *names):
    copies = [its for name, its in (await move.copies()).items() if not names or name in names]
    return await survey(move.target, move.old, copies, others=() if names else None)


async def blocker(move):
    """Return the only blocker, on which ``status`` and a promotion agree."""
    (text,) = (await verdict(move)).blockers()
    outcome = await move.promote(others=None)
    assert (outcome.blockers, outcome.promoted) == ([text], ())
    return text


async def run_command_in(move, text):
    await move.ottla(*shlex.split(re.search("`ottla (.*?)`", text)[1]), "--yes")


async def is_promoted(move):
    assert (await verdict(move)).blockers() == []
    return (await move.promote(others=None)).promoted and not await move.copies()


async def mirror_again(move, topics=(), groups=()):
    selection = Selection([re.compile(each) for each in topics])

    async def is_stored():
        return (await move.copies())["web"].origin.options == Options("", groups, topics)

    async with move.mirror(selection, options=Options(groups=groups)):
        await until(is_stored, interval_s=0.01)


# --- Topics ---


@pytest.mark.extended
@pytest.mark.parametrize("written", [0, 1, 3])
async def test_topic_of_the_same_name_blocks_until_it_is_deleted(move, web, written):
    move.old.create("other").write(b"a", b"b")
    await move.new.create("other")
    await move.new.write("other", *[b"early"] * written)

    await run_command_in(move, await blocker(move))
    assert "other is selected, but has no copy yet" in await blocker(move)
    await move.copy("other")

    assert await is_promoted(move)
    assert await move.records("other") == [(0, b"a"), (1, b"b")]


@pytest.mark.extended
@pytest.mark.parametrize("automatic", [{}, {"min_insync_replicas": "2"}, {"quoted_keys": "true"}])
async def test_topic_of_the_same_name_blocks_even_if_both_are_empty(move, web, automatic):
    move.old.create("other", cleanup_policy="compact")
    # Only a restored topic may have a minimum of two replicas on one broker.
    await move.new.create("other", restore_incomplete="true", **automatic)
    await complete(move.new.admin, *await move.new.admin.describe_topics(["other"]))

    assert "another topic of that name" in await blocker(move)


async def test_promotion_is_blocked_while_nothing_has_been_copied(move):
    move.old.create("web")

    assert "web is selected, but has no copy yet" in await blocker(move)


async def test_promotion_without_copies_is_blocked_by_an_unavailable_source(move):
    move.old.is_down = True

    assert "the source is down" in await blocker(move)


@pytest.mark.extended
async def test_copy_that_is_created_during_a_promotion_of_all_blocks_it(move, web):
    copies = list((await move.copies()).values())
    move.old.create("other").write(b"a")
    await move.copy("other")

    (text,) = (await survey(move.target, move.old, copies, others=None)).blockers()

    assert "the copy of other was created a moment ago" in text


async def test_copy_of_another_source_is_reported_before_a_mirror_starts(move, web):
    move.old.cluster_id = "another"

    found = await preflight(move.target, move.old, Selection())

    assert any("web is not copied, because it is a copy of another" in w for w in found.warnings)


@pytest.mark.extended
async def test_copy_of_another_source_does_not_count_as_migrated(move, web):
    move.old.cluster_id = "another"

    (text,) = (await survey(move.target, move.old, [], others=["web"])).blockers()

    assert "web is not copied, because it is a copy of another cluster" in text


async def test_promotion_of_selected_topics_can_be_repeated(move, web):
    move.old.create("unwanted")
    await mirror_again(move, topics=("web",))
    assert await is_promoted(move)

    assert (await move.promote(others=None)).blockers == []


@pytest.mark.extended
async def test_topic_of_the_same_name_is_only_named_once_it_is_not_selected(move, web):
    for name in ("other", "unwanted", "_schemas"):
        move.old.create(name).write(b"a")
    await move.new.create("other")

    await mirror_again(move, topics=("web",))

    notes = (await verdict(move)).notes
    assert [each.rpartition(": ")[2] for each in notes] == ["_schemas", "other, unwanted"]
    assert await is_promoted(move)


@pytest.mark.extended
@pytest.mark.parametrize("start", [0, 1, 2], ids=["whole", "trimmed", "expired"])
async def test_topic_that_was_promoted_earlier_does_not_block(move, start):
    (log := move.old.create("other")).write(b"a", b"b")
    await move.copy("other")
    await move.promote()
    await move.new.write("other", b"c")
    log.start = start
    move.old.create("web")
    await move.copy("web")

    assert (await verdict(move)).notes == []
    assert await is_promoted(move)


# --- Groups ---


@pytest.mark.parametrize(
    ("here", "moved_at", "state"),
    [
        (3, None, GroupState.BEHIND),
        (7, None, GroupState.BEHIND),
        (5, None, GroupState.READY),
        (7, 5, GroupState.MOVED),
        (2, 5, GroupState.MOVED),
        (5, 3, GroupState.MOVED),
        (7, UNKNOWN_MOVE, GroupState.MOVED),
        (4, UNKNOWN_MOVE, GroupState.DIVERGED),
        (4, 3, GroupState.DIVERGED),
        (7, 3, GroupState.DIVERGED),
        (7, -1, GroupState.DIVERGED),
    ],
)
def test_group_has_moved_only_if_it_began_or_is_at_the_sources_offset(here, moved_at, state):
    moves = {} if moved_at is None else {WEB: moved_at}
    group = GroupStatus(offsets={WEB: OffsetAndMetadata(5)}, here={WEB: here}, moved_at=moves)

    assert group.state is state


@pytest.mark.extended
@pytest.mark.parametrize("tried_to", [2, 5])
async def test_group_that_tried_the_copy_and_went_back_gets_the_sources_offset(move, web, tried_to):
    for offset in (2, tried_to):
        await move.new.admin.alter_group_offsets("billing", {WEB: offset})
    move.old.commit("billing", "web", 3)
    await web.copy(await move.copies())

    await run_command_in(move, await blocker(move))
    await web.copy(await move.copies())

    assert await move.committed("billing") == {"web": 3}
    assert await is_promoted(move)


async def test_group_that_read_in_both_clusters_can_keep_its_offset_here(move, web):
    await move.new.admin.alter_group_offsets("billing", {WEB: 5})
    move.old.commit("billing", "web", 3)
    assert "deleting its offsets at the source" in await blocker(move)

    del move.old.commits["billing"][WEB]

    assert await is_promoted(move)
    assert await move.committed("billing") == {"web": 5}


@pytest.mark.extended
async def test_own_offsets_of_a_moved_group_are_kept_and_named(move, web):
    for offset in (2, 4):
        await move.new.admin.alter_group_offsets("billing", {WEB: offset})

    (topic,) = (await move.promote()).promoted

    assert "group billing continues at its own offsets" in topic.warnings[0]
    assert await move.committed("billing") == {"web": 4}


@pytest.mark.extended
async def test_group_with_members_in_both_clusters_blocks_until_those_at_the_source_stop(move, web):
    move.old.active.add("billing")
    async with Consumer("web", bootstrap_servers=move.new.address, group_id="billing"):
        await until(lambda: move.target.topics_read_by("billing"), interval_s=0.02)
        assert "twice; stop those at the source" in await blocker(move)

        move.old.active.clear()

        assert await is_promoted(move)


@pytest.mark.extended
async def test_members_block_only_the_topics_that_they_read(move, web):
    move.old.active |= {"billing", "uncommitted"}
    move.old.subscriptions = {"billing": {"other"}, "uncommitted": {"web"}}

    assert await blocker(move) == "group uncommitted has members at the source; stop them"


@pytest.mark.extended
async def test_omitted_group_blocks_until_the_mirror_selects_it(move, web):
    await mirror_again(move, groups=("bill.*",))
    move.old.commit("audit", "web", 2)
    assert "group audit reads web, but --group omits it" in await blocker(move)

    await mirror_again(move, groups=("bill.*", "audit"))

    assert await is_promoted(move)
    assert await move.committed("audit") == {"web": 2}


@pytest.mark.extended
@pytest.mark.parametrize(
    "error", [MirrorError("broken"), PartialOffsetsError("broken", {"web"}, {})]
)
async def test_broken_group_blocks_only_its_topics(move, web, error):
    move.old.create("other")
    await move.copy("other")
    move.old.broken_groups["billing"] = error

    assert await blocker(move) == "the offsets of group billing cannot be compared: broken"
    assert (await verdict(move, "other")).blockers() == []


async def test_broken_group_whose_topics_are_unknown_blocks(move, web):
    move.old.commit("audit", "web", 1)
    move.old.broken_groups["audit"] = MirrorError("broken")

    assert "group audit" in await blocker(move)


@pytest.mark.extended
@pytest.mark.parametrize("unfinished", [2, None])
async def test_queue_with_unfinished_jobs_at_the_source_blocks(move, web, unfinished):
    move.old.shares = {"emails": {TopicPartition("web", 0): ShareProgress(3, unfinished)}}

    assert "queue emails has 2 unfinished jobs" in await blocker(move)


async def test_finished_queue_blocks_until_it_starts_after_its_jobs_here(move, web):
    move.old.shares = {"emails": {TopicPartition("web", 0): ShareProgress(5, 0)}}
    assert "would run its finished jobs again" in await blocker(move)

    await move.target.admin.reset_queue("emails", {TopicPartition("web", 0): 5})

    assert (await verdict(move)).blockers() == []


async def test_queue_that_the_source_does_not_describe_blocks(move, web):
    move.old.shares = {"emails": None}

    assert "queue emails cannot be compared" in await blocker(move)


@pytest.mark.extended
async def test_queue_of_another_topic_does_not_block(move, web):
    move.old.shares = {"unrelated": {TopicPartition("other", 0): ShareProgress(3, 2)}}

    assert (await verdict(move)).blockers() == []


@pytest.mark.extended
async def test_copy_that_may_lack_tombstones_blocks(move, web):
    copy = (await move.target.topics("web".__eq__))["web"]
    origin = replace(copy.origin, may_lack_tombstones=True)
    await move.target.save(replace(copy, origin=origin), {})

    assert "may have keys that the source has deleted" in await blocker(move)


# --- Before the move ---


@pytest.mark.extended
async def test_copy_gets_records_that_its_timestamp_limit_would_reject(move):
    move.old.create("web", message_timestamp_difference_max_ms="1").write(b"old")

    await move.copy("web")

    assert await move.records("web") == [(0, b"old")]


@pytest.mark.extended
async def test_promoted_topic_accepts_the_timestamps_that_its_source_did(move, web):
    await move.promote()

    await move.new.write("web", b"future", timestamp_ms=move.target.connections.wall_ms() + 10**8)

    assert (await move.records("web"))[-1] == (5, b"future")


async def test_check_warns_of_differences_and_of_doubts_about_space(move):
    move.old.create("web", min_insync_replicas="3", remote_storage_enable="true")
    move.old.create("_schemas")
    move.old.size_by_partition = {WEB: 2**60}

    found = await preflight(move.target, move.old, Selection())

    for words in (
        "web: min.insync.replicas is 1 in this cluster and 3 at the source",
        "web: the size is unknown",
        "the data does not fit",
        "explicitly: _schemas",
    ):
        assert any(words in each for each in found.warnings), found.warnings
    assert found.errors == []
    assert await move.new.admin.list_topics() == []
