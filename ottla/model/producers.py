"""The state of a partition's producers, as a leader hands it to a replica that starts anew."""

from __future__ import annotations

from typing import NamedTuple


class EncodedProducers(NamedTuple):
    """The contents of a ``.snapshot`` file and of its ``.producers`` file."""

    snapshot: bytes
    earlier: bytes
