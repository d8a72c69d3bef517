"""Builds record batches for tests."""

from ottla.common.record.builder import BatchBuilder

TIMESTAMP_MS = 1_700_000_000_000


def batch(
    *values,
    key=None,
    headers=(),
    timestamp_ms=TIMESTAMP_MS,
    sequence=-1,
    transactional=False,
    **options,
):
    """Return a batch as a client sends it; of one record if no values are given.

    ``timestamp_ms`` is one for all records, or one for each. ``options`` are ``BatchBuilder``'s.
    """
    values = values or (b"value",)
    timestamps_ms = [timestamp_ms] * len(values) if isinstance(timestamp_ms, int) else timestamp_ms
    builder = BatchBuilder(base_sequence=sequence, is_transactional=transactional, **options)
    for value, at_ms in zip(values, timestamps_ms, strict=True):
        builder.append(key=key, value=value, headers=headers, timestamp_ms=at_ms)
    return builder.build()
