"""What an operator may choose about transactions: names, meanings and defaults are Kafka's."""

from __future__ import annotations

from msgspec import Struct


class TransactionSettings(Struct, frozen=True, kw_only=True):
    """Settings of a broker's coordinator; the name of each in Kafka is with it."""

    timeout_max_ms: int = 900_000
    """``transaction.max.timeout.ms``"""
    id_expiration_ms: int = 7 * 24 * 60 * 60_000
    """``transactional.id.expiration.ms``"""
