"""Filters out the records of aborted transactions for read_committed consumers.

Kafka clients get the list of aborted transactions and filter the records themselves. For gRPC
clients the broker filters whole batches without decoding them: a batch has one producer, so it is
aborted entirely or not at all. Markers are kept, so that a consumer usually advances even if it
sees no record.
"""

from collections.abc import Iterable, Sequence

from ottla.common.record.batch import split_batches
from ottla.storage.segment.transaction_index import AbortedTransaction


def without_aborted(
    records: bytes | memoryview, aborted: Sequence[AbortedTransaction]
) -> bytes | memoryview:
    """Return the batches of ``records`` but those that belong to ``aborted``."""
    if not aborted:
        return records
    of_producer: dict[int, list[AbortedTransaction]] = {}
    for transaction in aborted:
        of_producer.setdefault(transaction.producer_id, []).append(transaction)
    batches = split_batches(records)
    kept: list[memoryview] = []
    for batch in batches:
        header = batch.header
        is_data = header.is_transactional and not header.is_control
        if not (is_data and _covers(of_producer.get(header.producer_id, ()), header.base_offset)):
            kept.append(batch.view)
    return records if len(kept) == len(batches) else b"".join(kept)


def _covers(transactions: Iterable[AbortedTransaction], offset: int) -> bool:
    return any(each.first_offset <= offset < each.last_offset for each in transactions)
