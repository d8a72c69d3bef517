"""The invariants of demotions, checked at every change of the metadata.

========================  =========================================================================
``DemotedLeadsLast``      a demoted broker leads only where no healthy replica is in sync
``DemotionKeepsCopies``   a demotion leaves two replicas in sync, and ``min.insync.replicas``
``MinorityIsDemoted``     the controller demotes at most a minority of the brokers by itself
``OnlyDegradedIsDemoted`` it demotes no broker by itself until a fault has degraded that broker
========================  =========================================================================
"""

from collections.abc import Iterable
from typing import Final

from ottla.model.demotion import DemotionCause
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import ClusterImage, PartitionImage
from simulation.world import Violation

COPIES_MIN: Final = 2

NOT_DEGRADING: Final = frozenset(
    {
        "power loss",
        "stop",
        "long absence",
        "wipe",
        "wrong files",
        "wrong journal",
        "bad sector",
        "wrong index",
        "wrong settings",
        "restored backup",
        "preferred leaders",
        "demotion",
        "reassignment",
        "deleted records",
    }
)
"""The faults after which, if there were no others, no broker may be demoted automatically. After a
single machine's power cut, its peers keep their dead connections for a while, even if it is back
within milliseconds.
"""


class Demotions:
    """Looks on, and raises :exc:`Violation`."""

    def __init__(self) -> None:
        self._suspects: set[int] = set()

    def allow(self, brokers: Iterable[int]) -> None:
        """Learn of a fault for which these brokers may be demoted, from now on."""
        self._suspects.update(brokers)

    def fault_begins(self, name: str, brokers: Iterable[int]) -> None:
        """Learn of one of the nemesis's faults, which may hit any of ``brokers``."""
        if name not in NOT_DEGRADING:
            self.allow(brokers)

    def image_changed(self, before: ClusterImage, image: ClusterImage) -> None:
        """Check one entry, which in a cluster this small is a whole decision."""
        if not (demoted := demoted_in(image)):
            return
        newly = demoted - demoted_in(before)
        self._check_automatic(image, newly)
        serving = {
            k for k, each in image.brokers.items() if not (each.fenced or each.shutting_down)
        }
        for topic in image.topics.values():
            needed = max(COPIES_MIN, int(topic.configs.get("min.insync.replicas", "1")))
            for number, partition in enumerate(topic.partitions):
                name = TopicPartition(topic.name, number)
                healthy = (serving - demoted).intersection(partition.in_sync_replicas)
                if partition.leader in demoted and healthy:
                    raise Violation("DemotedLeadsLast", f"{name}, {demoted} demoted: {partition}")
                if newly and _is_too_small(before.partition(name), partition, needed):
                    raise Violation("DemotionKeepsCopies", f"{name}, {newly} demoted: {partition}")

    def _check_automatic(self, image: ClusterImage, newly: set[BrokerId]) -> None:
        automatic = {
            key: each.demotion.reason
            for key, each in image.brokers.items()
            if each.demotion is not None and each.demotion.cause is not DemotionCause.OPERATOR
        }
        for broker in sorted(newly & automatic.keys()):
            if broker not in self._suspects:
                raise Violation("OnlyDegradedIsDemoted", automatic[broker])
            if 2 * len(automatic) >= len(image.brokers):
                raise Violation("MinorityIsDemoted", "; ".join(automatic.values()))


def demoted_in(image: ClusterImage) -> set[BrokerId]:
    """Return the brokers that are demoted, for any cause."""
    return {key for key, each in image.brokers.items() if each.demotion is not None}


def _is_too_small(before: PartitionImage | None, after: PartitionImage, needed: int) -> bool:
    if before is None:
        return False
    stayed = set(before.in_sync_replicas).intersection(after.replicas)
    return len(after.in_sync_replicas) < min(needed, len(stayed))
