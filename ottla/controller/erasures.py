"""Decides whether an erasure is added to the metadata log.

The broker that receives a request checks it, asks the leaders for their end offsets, and replaces
the keys by digests. So the controller never sees a key.
"""

from collections.abc import Sequence
from typing import Final

from ottla.common.config.brokers.share_settings import allows_dead_letters
from ottla.common.config.lineage import Lineage
from ottla.common.config.protection import check_unprotected
from ottla.common.config.topic_settings import (
    RESTORE_SOURCE,
    effective_value,
    is_being_restored,
    replaced_ids,
)
from ottla.controller.decisions import STEP_BYTES_MAX, Decision, decided, step_bytes
from ottla.controller.erasure_records import erasure_recorded
from ottla.controller.requests import RecordErasure
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules
from ottla.model import dead_letters
from ottla.model.derived_topics import is_derived
from ottla.model.erasure_requests import check_erasure_level
from ottla.model.erasures import (
    DIGEST_BYTES,
    ERASURE_BYTES_MAX,
    ERASURES_MAX,
    PARTITIONS_PER_ERASURE_MAX,
    REACH_AGE_MAX_MS,
    REPEATS_MAX,
    SALT_BYTES,
    Erasure,
    ReachKind,
    TopicReach,
)
from ottla.model.errors import (
    InvalidRequestError,
    InvalidTopicError,
    LeaderNotAvailableError,
    PolicyViolationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.replacing import replace
from ottla.model.topic_names import (
    CONSUMER_OFFSETS,
    INTERNAL_TOPICS,
    SCHEDULED_RECORDS,
    no_partition_error,
    replaced_topic_error,
)

_INTERNAL_KINDS: Final = {
    SCHEDULED_RECORDS: ReachKind.SCHEDULED,
    CONSUMER_OFFSETS: ReachKind.JOB_ERRORS,
}


def reached_topics(image: ClusterImage, names: Sequence[str]) -> list[tuple[TopicImage, ReachKind]]:
    """Return the named topics, and those that may have copies of their records.

    Raises an :exc:`OttlaError` if records cannot be erased from one of the named topics.
    """
    check_erasure_level(image.metadata_level)
    named = [_erasable(image, name, ReachKind.NAMED) for name in dict.fromkeys(names)]
    return [*((topic, ReachKind.NAMED) for topic in named), *copying_topics(image)]


def copying_topics(image: ClusterImage) -> list[tuple[TopicImage, ReachKind]]:
    """Return the topics that may have copies of other topics' records."""
    reached = []
    for name, topic in sorted(image.topics.items()):
        if name in _INTERNAL_KINDS:
            reached.append((topic, _INTERNAL_KINDS[name]))
        elif name.startswith(dead_letters.TOPIC_PREFIX) or allows_dead_letters(topic.configs):
            reached.append((topic, ReachKind.DEAD_LETTERS))
        if is_derived(name):
            reached.append((topic, ReachKind.DERIVED))
    return reached


def derived_topics(image: ClusterImage, names: Sequence[str]) -> list[tuple[TopicImage, ReachKind]]:
    """Return the topics in which an erasure is to be repeated; raises an :exc:`OttlaError`."""
    topics = [_erasable(image, name, ReachKind.DERIVED) for name in dict.fromkeys(names)]
    if not topics or not all(is_derived(each.name) for each in topics):
        raise InvalidRequestError(
            "an erasure can only be repeated in topics that Ottla derives; specify at least one"
        )
    return [(topic, ReachKind.DERIVED) for topic in topics]


def reached_partition_count(image: ClusterImage, names: Sequence[str]) -> int:
    """Return how many partitions :func:`reached_topics` have."""
    return sum(len(topic.partitions) for topic, _ in reached_topics(image, names))


def record_erasure(
    state: MetadataState, request: RecordErasure, *, rules: ElectionRules, wall_ms: int
) -> Decision[None]:
    """Decide to add an erasure. Repeating a request changes nothing."""
    image, erasure = state.image, request.erasure
    check_erasure_level(image.metadata_level)
    _check_keys(erasure)
    known = next((each for each in image.erasures if each.erasure_id == erasure.erasure_id), None)
    if known is not None:
        if _selection(known) != _selection(erasure):
            raise InvalidRequestError(
                f"another erasure has the id {erasure.erasure_id!r}; choose a new id"
            )
        return decided(state, None)
    if erasure.parent_id:
        _check_repeats(image, erasure.parent_id)
    topics = tuple(
        topic if topic.kind is ReachKind.SOURCE else _checked(image, topic, rules)
        for topic in erasure.topics
    )
    _check_current(image, request, wall_ms)
    erasure = replace(erasure, topics=topics, requested_at_ms=wall_ms)
    step = (erasure_recorded(erasure),)
    partitions = sum(len(topic.partitions) for topic in topics)
    if partitions > PARTITIONS_PER_ERASURE_MAX or step_bytes(step) > STEP_BYTES_MAX:
        raise InvalidRequestError(
            f"an erasure of {erasure.key_count} keys in {partitions} partitions is too large; "
            "divide the keys or the topics among several erasures"
        )
    size_bytes = sum(each.size_bytes for each in (*image.erasures, erasure))
    if len(image.erasures) >= ERASURES_MAX or size_bytes > ERASURE_BYTES_MAX:
        raise PolicyViolationError(
            f"the cluster keeps {len(image.erasures)} erasures of {size_bytes} bytes, and has room "
            f"for {ERASURES_MAX} of {ERASURE_BYTES_MAX} bytes; mirror its topics to a new cluster"
        )
    return decided(state, None, step)


def _check_current(image: ClusterImage, request: RecordErasure, wall_ms: int) -> None:
    """Reject a reach beyond which a dead letter or a scheduled record may have been appended."""
    topics = [topic for topic in request.erasure.topics if topic.kind is not ReachKind.SOURCE]
    names = [topic.name for topic in request.erasure.named_topics]
    if wall_ms - request.asked_at_ms > REACH_AGE_MAX_MS:
        reason = f"the request took more than {REACH_AGE_MAX_MS} ms to reach the controller"
    elif not request.erasure.parent_id and (
        request.partition_count != reached_partition_count(image, names)
    ):
        reason = "partitions were added or removed meanwhile"
    elif any(
        each.leader_epoch < image.topics[topic.name].partitions[each.partition].leader_epoch
        for topic in topics
        for each in topic.partitions
    ):
        reason = "the leader of a partition changed meanwhile"
    else:
        return
    raise LeaderNotAvailableError(f"the erasure was not started, because {reason}; retry")


def _check_repeats(image: ClusterImage, parent_id: str) -> None:
    if sum(each.parent_id == parent_id for each in image.erasures) >= REPEATS_MAX:
        raise PolicyViolationError(
            f"erasure {parent_id} has been repeated {REPEATS_MAX} times; start a new erasure"
        )


def _selection(erasure: Erasure) -> tuple[object, ...]:
    topics = [(topic.name, erasure.selection_of(topic).digests) for topic in erasure.named_topics]
    return topics, erasure.salt, erasure.from_ms, erasure.until_ms


def _check_keys(erasure: Erasure) -> None:
    """Without its digests, an erasure of keys would erase the records of all keys."""
    sizes = [len(topic.selection.digests) for topic in erasure.topics if topic.selection]
    if erasure.key_digests or (erasure.salt and not sizes):
        sizes.append(len(erasure.key_digests))
    for size in sizes:
        if not size or size % DIGEST_BYTES or len(erasure.salt) != SALT_BYTES:
            raise InvalidRequestError(
                f"the erasure has {size} bytes of digests and {len(erasure.salt)} of salt; "
                f"specify {DIGEST_BYTES} for each key, and {SALT_BYTES} of salt"
            )


def _erasable(image: ClusterImage, name: str, kind: ReachKind) -> TopicImage:
    topic = image.topics.get(name)
    if topic is None:
        raise UnknownTopicOrPartitionError(f"topic {name[:300]!r} does not exist; check its name")
    if name in INTERNAL_TOPICS and kind is not _INTERNAL_KINDS.get(name):
        raise InvalidTopicError(
            f"records cannot be erased from the internal topic {name}; name the topics that "
            "clients write to"
        )
    check_unprotected(name, topic.configs, "erased from")
    if kind is ReachKind.NAMED and (
        is_being_restored(topic.configs) or replaced_ids(topic.configs)
    ):
        raise PolicyViolationError(
            f"topic {name} is being restored, and may yet get the records; erase them when the "
            "restore is complete"
        )
    return topic


def _checked(image: ClusterImage, reach: TopicReach, rules: ElectionRules) -> TopicReach:
    """Return the reach with its partitions in order, and with the topic's cleanup policy."""
    topic = _erasable(image, reach.name, reach.kind)
    if topic.topic_id != reach.topic_id:
        raise replaced_topic_error(reach.name)
    partitions = sorted(reach.partitions, key=lambda each: each.partition)
    for each in partitions:
        if not 0 <= each.partition < len(topic.partitions):
            raise no_partition_error(topic.name, each.partition, len(topic.partitions))
        epoch = topic.partitions[each.partition].leader_epoch
        if not 0 <= each.start_offset <= each.end_offset or each.leader_epoch > epoch:
            raise InvalidRequestError(
                f"partition {each.partition} of {topic.name!r} has no offsets from "
                f"{each.start_offset} to {each.end_offset} in leader epoch {each.leader_epoch}; "
                "specify a start that is not after the end"
            )
    if reach.kind is ReachKind.JOB_ERRORS:  # Few of its many partitions have share groups.
        partitions = [each for each in partitions if each.end_offset]
    policy = effective_value(
        "cleanup.policy", topic_configs=topic.configs, broker_configs=rules.broker_configs
    )
    reach = replace(reach, partitions=tuple(partitions), is_compacted="compact" in policy)
    return _with_history(image, topic, reach) if reach.kind is ReachKind.NAMED else reach


def _with_history(image: ClusterImage, topic: TopicImage, reach: TopicReach) -> TopicReach:
    """Add what a restore needs to find the same records in a backup."""
    source = topic.configs.get(RESTORE_SOURCE.key, "")
    partitions = (
        replace(each, unclean_epoch=topic.partitions[each.partition].unclean_epoch)
        for each in reach.partitions
    )
    return replace(
        reach,
        partitions=tuple(partitions),
        restore_source=source,
        source_exists=any(each in image.topic_names for each in Lineage.parse(source).topic_ids),
    )
