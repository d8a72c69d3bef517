"""The rule that keeps a stream application's offsets from changing without its state.

The state includes every record before the committed offsets. If these move back or are deleted, the
application counts records twice. Moving forward is allowed: it leaves records out, as it does for
any other group.

An application is recognized by the names of its internal topics.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, NamedTuple

from ottla.model.errors import PolicyViolationError
from ottla.model.ids import TopicPartition
from ottla.model.stream_checkpoints import checkpoint_topic
from ottla.model.wording import named, plural

if TYPE_CHECKING:
    from ottla.client.admin.groups import GroupAdmin


class InternalTopics(NamedTuple):
    """The internal topics of a group's application; none for a plain consumer."""

    group: str
    changelogs: list[str]
    repartitions: list[str]

    @property
    def has_checkpoints(self) -> bool:
        """Whether this is an application of ``ottla.streams`` with state."""
        return checkpoint_topic(self.group) in self.changelogs

    @property
    def is_kafka_streams(self) -> bool:
        """Whether the names are those of Kafka Streams."""
        names = (*self.changelogs, *self.repartitions)
        return any(name.startswith(f"{self.group}-") for name in names)

    @property
    def can_be_reprocessed(self) -> bool:
        """Whether its instances would discard their local state, if they have any."""
        return self.has_checkpoints or not (self.changelogs or self.is_kafka_streams)

    def remedy(self) -> str:
        """Return the sentence that says how to process the input again."""
        group = shlex.quote(self.group)
        if self.can_be_reprocessed:
            return (
                f"To process its input again, run: ottla group reprocess {group} --from-beginning"
            )
        if self.is_kafka_streams:
            return (
                "To reset a Kafka Streams application, run kafka-streams-application-reset.sh "
                f"--application-id {group} --input-topics TOPICS, and call KafkaStreams.cleanUp() "
                "in every instance"
            )
        return (
            "To make it reprocessable, start it once with this version of ottla.streams; with "
            "plain Quix Streams, use a new consumer_group instead"
        )


async def internal_topics(admin: GroupAdmin, group: str) -> InternalTopics:
    """Find the internal topics that the user may describe."""
    names = [name for name in await admin.list_topics() if _role(name, group)]
    if names:
        # The topics of the application "bills-v2" also have the prefix of "bills".
        groups = await admin.list_groups(on_incomplete=lambda _: None)
        longer = [each.group_id for each in groups if each.group_id.startswith(f"{group}-")]
        names = [name for name in names if not any(_role(name, other) for other in longer)]
        # Kafka Streams commits no offsets in its changelogs, so such a topic is a plain input.
        read = {each.topic for each in await admin.group_offsets(group)}
        names = [name for name in names if not (name.endswith("-changelog") and name in read)]
    return InternalTopics(
        group,
        [name for name in names if _role(name, group) == "changelog"],
        [name for name in names if _role(name, group) == "repartition"],
    )


def _role(topic: str, group: str) -> str | None:
    for role in ("changelog", "repartition"):
        is_of_quix = topic.startswith(f"{role}__{group}--")
        is_of_kafka = topic.startswith(f"{group}-") and topic.endswith(f"-{role}")
        if is_of_quix or (is_of_kafka and topic != f"{group}-{role}"):
            return role
    return None


async def check_moves(admin: GroupAdmin, group: str, offsets: Mapping[TopicPartition, int]) -> None:
    """Raise :exc:`PolicyViolationError` if these offsets would be behind the group's state."""
    committed = await admin.group_offsets(group)
    back = {p.topic for p, new in offsets.items() if (old := committed.get(p)) and new < old.offset}
    if back:
        _check(await internal_topics(admin, group), back, "moving its offsets back")


async def check_deletion(
    admin: GroupAdmin, group: str, topics: Collection[str] | None = None
) -> None:
    """Like :func:`check_moves`, for deleting the offsets of some topics, or of all."""
    internal = await internal_topics(admin, group)
    if not internal.changelogs and not internal.repartitions:
        return
    read = {each.topic for each in await admin.group_offsets(group)}
    deleted = read if topics is None else read.intersection(topics)
    # While it has members, brokers delete only the offsets of topics that these no longer read.
    if deleted and not (await admin.describe_group(group)).members:
        ending = (
            ". To remove the application, delete its internal topics first"
            if topics is None
            else ". If it no longer reads these topics, delete their offsets while it runs"
        )
        _check(internal, deleted, "deleting its offsets", ending)


def _check(internal: InternalTopics, topics: set[str], action: str, ending: str = "") -> None:
    if internal.changelogs:
        at_stake, what = internal.changelogs, "state in"
    elif at_stake := sorted(topics.intersection(internal.repartitions)):
        what = "copies of its input in"
    else:
        return
    raise PolicyViolationError(
        f"group {internal.group} is a stream application with {what} "
        f"{plural(len(at_stake), 'topic')} {named(at_stake)}, so {action} would count records "
        f"twice{ending}. {internal.remedy()}"
    )
