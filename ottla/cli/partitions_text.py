"""Writes a set of partitions in a few words."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from ottla.model.ids import TopicPartition


def partitions_text(partitions: Iterable[TopicPartition]) -> str:
    """Return partitions as people read them: ``web 0-3,5; logs 0``."""
    by_topic: dict[str, list[int]] = defaultdict(list)
    for topic, number in sorted(partitions):
        by_topic[topic].append(number)
    return "; ".join(f"{topic} {_ranges(numbers)}" for topic, numbers in by_topic.items())


def _ranges(numbers: Sequence[int]) -> str:
    pieces: list[list[int]] = []
    for number in numbers:
        if pieces and pieces[-1][1] == number - 1:
            pieces[-1][1] = number
        else:
            pieces.append([number, number])
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in pieces)
