"""The bounds of a broker's key indexes. Tests and the simulation make them small."""

from msgspec import Struct

from ottla.model.limits import MIB


class KeyIndexSizes(Struct, frozen=True, kw_only=True):
    """See the module."""

    flush_entries: int = 16_384
    """An index writes its entries to its file when it has this many in memory."""
    flush_bytes: int = 16 * MIB
    """It also does so after this much of the log, which it would read again after a restart."""
    memory_entries: int = 131_072
    """Above this total, about 10 MB, the largest index is flushed. Twice this is the limit."""
    lag_offsets: int = 32_768
    """Writers wait for an index that lags by more. It catches up in a fraction of a second."""
    behind_max_ms: int = 30 * 60_000
    """How long an index that does not catch up delays moves and preferred elections."""
    block_entries: int = 164
    """A block of this many fills one page of the database."""
    open_files: int = 32
    """Open databases, each with two descriptors and a page cache."""
    interval_ms: int = 200
    """Between checks for new records, unless a request waits for them."""
    retry_ms: int = 1_000
    """Before work that failed is retried."""
