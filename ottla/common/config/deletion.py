"""The part of a setting's declaration that has peers confirm it; see :mod:`.keeping`."""

from typing import Final

from msgspec import Struct

OLDEST_RELEASE: Final = 7
"""The minor version of the oldest release that runs beside this one."""


class Deletes(Struct, frozen=True, kw_only=True):
    """Declares that a wrong value on one broker could lose records, offsets or jobs.

    A setting that only changes how soon something is removed once it is due needs none.
    """

    least_with: str
    """The value that keeps the most. Of two numbers, a larger or negative one keeps more."""
    since: int = OLDEST_RELEASE
    """The minor version of the first release whose brokers compare the setting. A new
    setting must specify it."""
    until_confirmed: bool = True
    """Whether ``least_with`` applies until peers are heard. If not, the broker's own value does,
    because the other would have lasting effects."""
    describes_machine: bool = False
    """Whether brokers may rightly differ. Each then uses its own value for everything but deleting.
    A smaller number keeps more, and a broker that does not report it counts as having the default.
    """
