"""The findings of opening a data directory, for the broker's log and the controller."""

from collections.abc import Sequence
from uuid import UUID

from msgspec import Struct

from ottla.model.ids import NO_BROKER_EPOCH, BrokerEpoch
from ottla.storage.directory.checkpoints import DamagedCheckpointError
from ottla.storage.log.log import PartitionLog


class OpeningReport(Struct, frozen=True, kw_only=True):
    """What :meth:`LogManager.open_all` found."""

    clean: bool
    """Whether the last stop was clean, and what it wrote down is there."""
    stopped_broker_epoch: BrokerEpoch | None
    """The epoch of the broker that stopped cleanly; ``None`` if it did not (KIP-966)."""
    opened: int
    removed: tuple[str, ...]
    """Directories of deleted partitions, and of such as were never quite created."""
    ignored: tuple[str, ...]
    """What has the name of a partition, or of a deleted one, and is not ours. It is left alone."""
    damaged: tuple[str, ...]
    """Directories of damaged copies, see :meth:`LogManager.replace_damaged`."""
    last_broker_epoch: BrokerEpoch = NO_BROKER_EPOCH
    """The epoch of the broker that used the directory last."""
    copied_from: UUID | None = None
    """The directory that this one is a copy of, if this is the first start with the copy."""
    damaged_checkpoints: tuple[DamagedCheckpointError, ...]
    """Done without; recovery took longer, and records deleted on request may be back."""
    journaled: Sequence[PartitionLog | None] = ()
    """The logs that have entries in the journal; ``None`` for one that is not open."""
    journal_damage: str | None = None
