"""The identity of a transactional producer, and the states of a transactional id."""

from enum import Enum
from typing import NamedTuple

from ottla.model.ids import ProducerEpoch, ProducerId


class ProducerIdentity(NamedTuple):
    """A producer id and its epoch; an older epoch of the same id is a fenced producer."""

    producer_id: ProducerId
    epoch: ProducerEpoch


class TransactionState(Enum):
    """The states of a transactional id; the names are Kafka's."""

    EMPTY = "Empty"
    ONGOING = "Ongoing"
    PREPARE_COMMIT = "PrepareCommit"
    PREPARE_ABORT = "PrepareAbort"
    COMPLETE_COMMIT = "CompleteCommit"
    COMPLETE_ABORT = "CompleteAbort"
    DEAD = "Dead"
