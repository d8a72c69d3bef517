"""The rule that a call is served only by the cluster that it is meant for.

An address does not identify a cluster: ports are reused, and ``127.0.0.1`` is another machine at
each end of a tunnel. So clients and brokers name the cluster in a header of each call. A broker of
another cluster rejects the call before it reads the request, and names its own in the same way.
"""

import re
from typing import Final

CLUSTER_ID_HEADER: Final = "ottla-cluster-id"


def is_misdirected(*, meant: str, reached: str) -> bool:
    """Return whether a call has reached another cluster. An id is empty while it is not known."""
    return bool(meant and reached and meant != reached)


def misdirection(*, meant: str, reached: str) -> str:
    """Return the failure of such a call, for an error."""
    return f"a call for cluster {meant} has reached cluster {reached}, and had no effect"


def reached_in(text: str) -> str:
    """Return the cluster that was reached, if a text contains a :func:`misdirection`."""
    match = re.search(r"has reached cluster ([!-~]{1,100}), and had no effect", text)
    return match[1] if match else ""
