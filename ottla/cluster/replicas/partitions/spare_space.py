"""The free space that background writers may take: compaction, key indexes, moves and caches.

    |  in use  |     spare     | margin |  reserve  |
                               ^ kept: a quarter more than the reserve, where writes resume

There is one rule. A writer *claims* what a piece of work will write, and gets it only if that much
is spare beside the claims of others. It announces each step (:meth:`Claim.use`), and gives up if
producers have taken the space meanwhile. So it never makes the disk full.

Work that frees space must go on when nothing is spare, so it may *borrow* the margin, and on a
nearly full disk three quarters of the reserve, or half of what is left of it if that is more.

What a writer is about to give back does not count against producers, up to half of the reserve
(:attr:`SpareSpace.lent_bytes`). All of this is used on the event loop.
"""

from collections.abc import Callable
from typing import Final, Self

from msgspec import Struct

from ottla.model.errors import TransientStorageError
from ottla.model.wording import as_size

NEARLY_FULL_RESERVES: Final = 2
"""A disk with less free space than this many reserves is nearly full."""

_UNLIMITED_BYTES: Final = 1 << 62

Measure = Callable[[], tuple[int, int]]
"""Returns the free bytes of a disk, and the size of its reserve."""


class NoSpareSpaceError(TransientStorageError):
    """Background work must wait for free space. The disk need not be full."""


def kept_bytes(reserve_bytes: int) -> int:
    """Return the free bytes that background writers leave, and that a full disk needs to resume."""
    return reserve_bytes + reserve_bytes // 4


class SpareSpace:
    """The claims on one disk."""

    def __init__(
        self,
        measure: Measure | None,
        *,
        used: Callable[[int], None] = lambda _size: None,
        brokers: int = 1,
    ) -> None:
        """Without ``measure`` there is no limit; ``used`` is called with the size of each step.

        ``brokers`` share the disk. None sees the claims of the others, so each offers its share.
        """
        self._brokers = brokers
        self.measure: Final = measure or (lambda: (_UNLIMITED_BYTES, 0))
        self.used: Final = used
        self.claims: Final[dict[Claim, None]] = {}

    @property
    def is_nearly_full(self) -> bool:
        """Whether space should be freed now, although that takes extra work."""
        free_bytes, reserve_bytes = self.measure()
        return free_bytes < NEARLY_FULL_RESERVES * reserve_bytes

    @property
    def lent_bytes(self) -> int:
        """The bytes that count as free for producers, because they are about to be given back."""
        used_bytes = sum(each.used_bytes for each in self.claims if each.is_temporary)
        return used_bytes and min(used_bytes, self.measure()[1] // 2)

    def available_bytes(self, *, may_borrow: bool = False) -> int:
        """Return the size of the largest claim that would be granted now."""
        return self._offer(may_borrow=may_borrow)[0]

    def claim(
        self, size_bytes: int, *, what: str, may_borrow: bool = False, is_temporary: bool = False
    ) -> Claim:
        """Set space aside for ``what`` until the claim is released.

        ``is_temporary`` promises that at least as much is freed when the work ends or fails.

        Raises:
            NoSpareSpaceError: there is not enough.
        """
        available_bytes, floor_bytes = self._offer(may_borrow=may_borrow)
        if size_bytes > available_bytes:
            raise _too_little(what, size_bytes, available_bytes)
        claim = Claim(self, what, size_bytes, floor_bytes, may_borrow, is_temporary)
        self.claims[claim] = None
        return claim

    def take(self, size_bytes: int, *, what: str) -> None:
        """Claim and use space for a single write; raises as :meth:`claim`."""
        self.claim(size_bytes, what=what).release()
        self.used(size_bytes)

    def _offer(self, *, may_borrow: bool) -> tuple[int, int]:
        """Return how much a new claim can have, and the free bytes that it must leave."""
        free_bytes, reserve_bytes = self.measure()
        if not may_borrow:
            floor_bytes = kept_bytes(reserve_bytes)
        elif free_bytes >= NEARLY_FULL_RESERVES * reserve_bytes:
            floor_bytes = reserve_bytes
        else:
            floor_bytes = min(reserve_bytes // 4, free_bytes // 2)
        # The others give way to a borrower, at their next step.
        claimed = (each.unused_bytes for each in self.claims if each.may_borrow or not may_borrow)
        return max(0, (free_bytes - floor_bytes) // self._brokers - sum(claimed)), floor_bytes


class Claim(Struct, eq=False):
    """Space for one piece of work; a context manager that releases it."""

    space: SpareSpace
    what: str
    size_bytes: int
    floor_bytes: int
    """The free bytes that its steps must leave."""
    may_borrow: bool
    is_temporary: bool
    used_bytes: int = 0

    @property
    def unused_bytes(self) -> int:
        """The bytes that are still to be written."""
        return max(0, self.size_bytes - self.used_bytes)

    def use(self, size_bytes: int) -> None:
        """Announce a write, which may exceed the claim.

        Raises:
            NoSpareSpaceError: the rest of the work no longer fits.
        """
        available_bytes = max(0, self.space.measure()[0] - self.floor_bytes)
        if (needed_bytes := max(size_bytes, self.unused_bytes)) > available_bytes:
            raise _too_little(self.what, needed_bytes, available_bytes)
        self.has_used(size_bytes)

    def has_used(self, size_bytes: int) -> None:
        """Count a small write whose size is known only afterwards."""
        self.used_bytes += size_bytes
        self.space.used(size_bytes)

    def release(self) -> None:
        """Leave the rest to others. Harmless if it is released already."""
        self.space.claims.pop(self, None)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


def _too_little(what: str, size_bytes: int, available_bytes: int) -> NoSpareSpaceError:
    return NoSpareSpaceError(
        f"{what} is waiting for free space: it needs {as_size(size_bytes)}, and "
        f"{as_size(available_bytes)} can be used; free some space, or enlarge the disk"
    )
