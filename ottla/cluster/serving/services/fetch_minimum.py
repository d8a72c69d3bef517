"""When a response stops waiting for ``min_bytes``: the one rule of fetches and streams.

A minimum never waits for what a maximum forbids. Responses hold whole batches, so they usually stay
just below a limit, and the sizes alone do not show that it was reached. A read does: it returns
nothing although the partition has more. Whichever limit caused that (of the partition, the
response, a quota, credit or memory), the reader has a backlog that waiting would only prolong.

A read that ends with a segment or an archived chunk is followed by another, so it ends no wait.
"""

from ottla.cluster.api.services import FetchLimits, PartitionFetched


def is_held_back(read: PartitionFetched) -> bool:
    """Whether a limit keeps the next batch out of the response, in a partition that has more."""
    return not (read.records or read.is_downloading)


def is_enough(limits: FetchLimits, size_bytes: int, *, is_urgent: bool) -> bool:
    """Whether to respond before the wait time expires.

    ``is_urgent``: a batch was held back, or the reader must act on an error or a redirection.
    """
    return (
        size_bytes >= limits.min_bytes
        or is_urgent
        or (limits.reservation is not None and limits.reservation.is_awaited)
    )
