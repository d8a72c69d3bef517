"""Who the customers are, and which of their data is erased.

Each record has a *marker* of its own, which names its customer. So what a reader must see is a set
of markers, and any place can be searched for those that must be gone.
"""

import re
from itertools import count

_MARKER = re.compile(rb"MARK_\d+_\d+_")


class FaultError(AssertionError):
    """Ottla has done something that the model does not allow."""


def markers_in(content):
    """Return the markers in bytes, or in the text of any other value."""
    content = content if isinstance(content, bytes) else repr(content).encode()
    return {each.decode() for each in _MARKER.findall(content)}


def customer_of(marker):
    return int(marker.split("_")[1])


def email_of(customer):
    """A marker too: an erasure that selects by it must not store it."""
    return f"MARK_{customer}_0_@example.com"


def compare(reader, seen, expected):
    """Yield how two sets differ."""
    if lacking := expected - seen:
        yield f"{reader} lacks {sorted(lacking)}"
    if extra := seen - expected:
        yield f"{reader} must not have {sorted(extra)}"


class Model:
    def __init__(self):
        self.customers = []
        """Those who are not erased. Their ids are small, so they equal ids of other things."""
        self.erased = set()
        """Markers that no place may have, and no restore may bring back."""
        self.in_doubt = set()
        """Markers that were erased by offsets, and that a restore may still bring back: either the
        erasure is not done, or an earlier topic of that name had them too."""
        self._ids, self._serials, self._markers = count(1), count(1), set()

    def add_customer(self):
        self.customers.append(customer := next(self._ids))
        self._markers |= markers_in(email_of(customer))
        return customer

    def mark(self, customer):
        """Return a new marker."""
        self._markers.add(marker := f"MARK_{customer}_{next(self._serials)}_")
        return marker

    def erase(self, customer):
        self.customers.remove(customer)
        self.erased |= {each for each in self._markers if customer_of(each) == customer}

    def kept(self, markers):
        return set(markers) - self.erased
