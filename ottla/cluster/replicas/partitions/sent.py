"""What a leader sends a follower of one partition in one message."""

from typing import Final

from msgspec import Struct

from ottla.cluster.replicas.partitions.recent_appends import ScatteredBytes
from ottla.model.ids import Offset

_ZERO: Final = Offset(0)


class Sent(Struct, gc=False):
    """Batches of one partition, or only its offsets; see ``FollowedPartition``."""

    handle: int
    generation: int
    high_watermark: Offset = _ZERO
    log_start_offset: Offset = _ZERO
    replicated_offset: Offset = _ZERO
    retained_from_offset: Offset = _ZERO
    rest_bytes: int = 0
    """The remaining bytes of the batch of which ``records`` is a piece."""
    records: bytes | memoryview | ScatteredBytes = b""
