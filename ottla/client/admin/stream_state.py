"""The rule that keeps a stream application's offsets from changing without its state.

The state includes every record before the committed offsets. If these move back or are deleted, the
application counts records twice. Moving forward is allowed: it leaves records out, as it does for
any other group.

An application is recognized by the names of its internal topics.
"""

import shlex
from typing import NamedTuple

from ottla.model.errors import PolicyViolationError
from ottla.model.stream_checkpoints import checkpoint_topic
from ottla.model.wording import named, plural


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


def role_of(topic: str, group: str) -> str | None:
    """Return ``changelog`` or ``repartition`` if a topic is named like one of the group."""
    for role in ("changelog", "repartition"):
        is_of_quix = topic.startswith(f"{role}__{group}--")
        is_of_kafka = topic.startswith(f"{group}-") and topic.endswith(f"-{role}")
        if is_of_quix or (is_of_kafka and topic != f"{group}-{role}"):
            return role
    return None


def check_rewind(internal: InternalTopics, topics: set[str], action: str, ending: str = "") -> None:
    """Raise :exc:`PolicyViolationError` if the group must not read these topics again."""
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
