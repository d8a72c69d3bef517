"""Members that a broker is on behalf of a subscriber. Their ids name that broker's registration.

So a coordinator sees in the metadata when their broker has died, and need not wait for their
sessions to expire. They speak both protocols, and switch to the classic one for a classic consumer
if the group cannot have members of both.
"""

import re
from typing import Final

from ottla.model.image import ClusterImage

CLASSIC_PROTOCOLS: Final = ("range", "roundrobin", "cooperative-sticky")
"""Every Kafka client offers one of these by default."""

_MEMBER_ID: Final = re.compile(r"ottla-subscriber-([0-9]{1,10})-[0-9a-f]{1,16}-([0-9]{1,19})")


def member_id_of(broker_id: int, broker_epoch: int, random_bits: int) -> str:
    """Return the id of a new member, from 64 random bits."""
    return f"ottla-subscriber-{broker_id}-{random_bits:x}-{broker_epoch}"


def is_subscriber(member_id: str) -> bool:
    """Return whether a broker is this member."""
    return _MEMBER_ID.fullmatch(member_id) is not None


def is_orphaned(member_id: str, image: ClusterImage) -> bool:
    """Return whether the broker that is this member is fenced, or has registered again."""
    if (match := _MEMBER_ID.fullmatch(member_id)) is None:
        return False
    broker_id, broker_epoch = map(int, match.groups())
    broker = next((one for one in image.brokers.values() if one.broker_id == broker_id), None)
    return broker is not None and (broker.broker_epoch, broker.fenced) > (broker_epoch, False)
