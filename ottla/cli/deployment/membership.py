"""What a cluster must change to match its plan. Pure functions of the plan and the cluster's state.

Only a server that the plan lists as removed is ever drained, so an outdated plan removes too few,
never too many. One supervisor can stop all brokers of a server, so only its first can be a voter.
"""

from collections.abc import Collection

from msgspec import Struct

from ottla.cli.cluster.growth import usable_brokers
from ottla.cli.deployment.join_file import Cluster
from ottla.cli.failure import CommandError
from ottla.cli.server.local_voters import voters_of
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import REPLICAS_FOR_FAILOVER
from ottla.model.server_plan import IDS_PER_SERVER, server_number


class Changes(Struct, frozen=True, kw_only=True):
    """The state to reach."""

    voters: frozenset[int]
    leaving: tuple[int, ...] = ()
    """The brokers to drain and unregister."""
    replicas: int = 0
    """What all topics should have at least, if the defaults are lower; 0: they stay as they are."""
    awaited: tuple[str, ...] = ()
    """Servers that must join before others can leave. Until then, nothing changes."""


def changes_for(
    cluster: Cluster, image: ClusterImage, voters: Collection[int], *, is_joining: bool
) -> Changes:
    """Return the changes. Unless a server is joining or leaving, an operator's choices stay.

    Raises :exc:`CommandError` if a leaving voter has no successor.
    """
    registered = set(map(server_number, image.brokers))
    removed = {each.number for each in cluster.removed}
    leaving = tuple(sorted(each for each in image.brokers if server_number(each) in removed))
    awaited = tuple(each.name for each in cluster.servers if each.number not in registered)
    if leaving and awaited:
        return Changes(voters=frozenset(voters), awaited=awaited)
    if not leaving and not is_joining:
        return Changes(voters=frozenset(voters))
    staying = [each.number for each in cluster.servers if each.number in registered]
    grows = is_joining and 1 < len(staying) <= REPLICAS_FOR_FAILOVER
    return Changes(
        voters=_voters(image, voters, staying, leaving),
        leaving=leaving,
        replicas=len(staying) if grows else 0,
    )


def offline_partitions(image: ClusterImage, leaving: Collection[int]) -> list[TopicPartition]:
    """Return the partitions of these brokers that cannot move, because they have no leader."""
    return [
        TopicPartition(topic.name, number)
        for topic in image.topics.values()
        for number, partition in enumerate(topic.partitions)
        if partition.leader == NO_BROKER and not set(leaving).isdisjoint(partition.replicas)
    ]


def _voters(
    image: ClusterImage, voters: Collection[int], servers: Collection[int], leaving: Collection[int]
) -> frozenset[int]:
    """Prefer running brokers, and then the present voters. One that is down cannot be added."""
    running = set(usable_brokers(image))
    kept = set(voters).difference(leaving)
    first = {number * IDS_PER_SERVER for number in set(servers) - set(map(server_number, kept))}
    candidates = sorted(
        kept | (first & running), key=lambda each: (each not in running, each not in kept, each)
    )
    count = len(voters_of(len(servers)))
    if len(candidates) >= count:
        return frozenset(candidates[:count])
    if len(kept) == len(voters):
        return frozenset(voters)
    down = sorted({image.brokers[each].host for each in image.brokers if each in first - running})
    raise CommandError(
        f"a server cannot be removed while {', '.join(down)} is unavailable; start it, and repeat "
        "this command"
    )
