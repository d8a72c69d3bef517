"""Tracks where one file of the journal has entries, and which of its bytes are obsolete.

    [ released in this pass | needed | end mark | left from earlier passes | zeros ]
                                     ^ position

A *pass* fills the file from its start. Obsolete bytes may be those of deleted records, so they are
overwritten with zeros, unless a later pass has overwritten them first.
"""

from array import array
from typing import Final

from msgspec import Struct

from ottla.common.runtime.files import File
from ottla.common.runtime.unreadable import overwrite_bad_blocks
from ottla.model.limits import KIB
from ottla.storage.journal.entries import ENTRY_HEADER_BYTES, TOKEN_BYTES

SCRUB_STEP_BYTES: Final = 256 * KIB
"""The zeros of one write. A round may wait for it, for about as long as for another round."""


class _Obsolete(Struct):
    start: int
    end: int
    end_number: int
    """The entries in this range have lower numbers."""


class JournalFile:
    """One open file of the journal. Used on the thread that writes the journal."""

    def __init__(self, file: File) -> None:
        self.file: Final = file
        self.position = 0
        """Where the next entry begins."""
        self.end_number = 0
        """One more than the number of its last entry."""
        self.starts = array("I")
        """The positions of its last entries."""
        self._released_to = TOKEN_BYTES  # the token stays, as the sign of a file that was used
        self._released: list[_Obsolete] = []
        self._left_over: list[_Obsolete] = []

    def begin_pass(self, number: int) -> None:
        """Reuse the file from its start, for the entries from ``number`` on."""
        self._trim_left_over()
        self._left_over += self._released
        self._released, self._released_to = [], TOKEN_BYTES
        self.position, self.end_number, self.starts = 0, number, array("I")

    def add_left_over(self, end: int) -> None:
        """Record that a failed or interrupted write may have left bytes up to ``end``."""
        self._left_over.append(_Obsolete(self.position, end, 0))

    def release(self, number: int) -> None:
        """Record that the entries below ``number`` are obsolete."""
        needed = self.end_number - number
        if needed > len(self.starts):
            return
        end = self.starts[-needed] if needed > 0 else self.position
        if end > self._released_to:
            self._released.append(_Obsolete(self._released_to, end, number))
            self._released_to = end

    def scrub(self, number: int) -> bool:
        """Durably zero some obsolete bytes of the entries below ``number``; return whether it did.

        Raises :exc:`OSError`.
        """
        self._trim_left_over()
        self._released = [each for each in self._released if each.start < each.end]
        for obsolete in (*self._released, *self._left_over):
            if obsolete.end_number <= number:
                start = max(obsolete.start, obsolete.end - SCRUB_STEP_BYTES)
                overwrite_bad_blocks(self.file, start, [bytes(obsolete.end - start)])
                obsolete.end = start
                return True
        return False

    def _trim_left_over(self) -> None:
        """Forget the bytes that this pass has overwritten."""
        for each in self._left_over:
            each.start = max(each.start, self.position + ENTRY_HEADER_BYTES)
        self._left_over = [each for each in self._left_over if each.start < each.end]
