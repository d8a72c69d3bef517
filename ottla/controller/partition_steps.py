"""Changes many partitions at once, with a separate step for each.

A decision can then be split between any two of them, and each entry holds as many as fit.
"""

from collections.abc import Callable, Iterator

from ottla.controller import records
from ottla.controller.decisions import Step
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules, TopicRules
from ottla.model.image import PartitionImage, TopicImage

Change = Callable[[PartitionImage, TopicRules], PartitionImage]
"""Returns the partition as it is to be; the same object if it is to stay."""


def partition_steps(state: MetadataState, rules: ElectionRules, change: Change) -> Iterator[Step]:
    """Apply ``change`` to every partition of the cluster."""
    for topic in state.image.topics.values():
        yield from topic_steps(topic, rules.of(topic), change)


def topic_steps(topic: TopicImage, rules: TopicRules, change: Change) -> Iterator[Step]:
    """Apply ``change`` to every partition of one topic."""
    for number, partition in enumerate(topic.partitions):
        changed = change(partition, rules)
        if changed is not partition:
            yield (records.partition_changed(topic.topic_id, number, changed),)
