"""Where Ottla differs from Kafka on purpose; ``expectations.toml`` has the reason of each case."""

from fnmatch import fnmatchcase
from typing import Final

from compat.rights.comparison import Difference

_PRODUCED: Final = "responses.partition_responses"

DELIBERATE: Final = {
    "all on the cluster does not delete topics": (
        ("DELETE_TOPICS with all on the cluster", "-", "responses=29"),
    ),
    "internal topics are neither deleted nor enlarged": (
        ("DELETE_TOPICS of __* with every right", "-", "responses=17"),
        ("CREATE_PARTITIONS of __*", "-", "results=17"),
    ),
    "a topic is created before Metadata responds": (("METADATA that creates*", "topics=3", "-"),),
    "no client fetches as a follower": (
        ("FETCH as a follower", "responses.partitions=29", "responses.partitions=42"),
        ("FETCH as a follower", "responses.partitions=6", "responses.partitions=42"),
    ),
    "a transactional id in Produce always needs its right": (
        ("PRODUCE outside its transaction", "-", f"{_PRODUCED}=53"),
        ("PRODUCE outside its transaction", f"{_PRODUCED}=29", f"{_PRODUCED}=53"),
    ),
    "of two faults in a request, the other is reported": (
        ("PRODUCE in a transaction without its id", f"{_PRODUCED}=53", f"{_PRODUCED}=29"),
        ("PRODUCE in a transaction without its id", f"{_PRODUCED}=53", f"{_PRODUCED}=48"),
        ("PRODUCE in a transaction of a missing topic", f"{_PRODUCED}=53", f"{_PRODUCED}=100"),
        ("PRODUCE in a transaction of __*", f"{_PRODUCED}=49", f"{_PRODUCED}=17"),
        ("TXN_OFFSET_COMMIT of a missing topic", "topics.partitions=3", "topics.partitions=49"),
        ("ADD_PARTITIONS_TO_TXN of __*", "*.partition=53", "*.partition=29"),
        ("ALTER_SHARE_GROUP_OFFSETS*", "error=69", "responses.partitions=29"),
        ("ADD_RAFT_VOTER", "error=42", "error=126"),
        ("REMOVE_RAFT_VOTER", "error=42", "error=127"),
    ),
    "features that Ottla lacks": (
        ("CREATE_ACLS for delegation tokens", "-", "results=42"),
        ("*ALTER_CONFIGS of client metrics", "-", "responses=40"),
        ("INCREMENTAL_ALTER_CONFIGS of a logger", "-", "responses=42"),
    ),
    "changing voters or a replica's directory needs describe": (
        ("ALTER_REPLICA_LOG_DIRS", "results.partitions=57", "results.partitions=31"),
        ("*_RAFT_VOTER", "error=42", "error=31"),
    ),
    "the same verdict in another form": (
        ("ELECT_LEADERS of all partitions", "shows:*", "-"),
        ("UPDATE_FEATURES", "-", "results=95"),
    ),
}
"""By case: patterns for the probe, for what only Kafka returns, and for what only Ottla returns."""


def deliberate(probe: str, difference: Difference) -> str | None:
    """Return the case of a deliberate difference; ``None`` for any other."""
    for case, entries in DELIBERATE.items():
        if any(
            all(map(fnmatchcase, (probe, *difference), entry, strict=False)) for entry in entries
        ):
            return case
    return None
