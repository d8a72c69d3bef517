"""An index from a key to several values, so that a change finds those that it concerns.

Values keep the order in which they were added, which makes a seed of the simulation repeatable.
"""

from collections.abc import Iterable


class MultiMap[K, V]:
    """A key takes memory only while it has values."""

    def __init__(self) -> None:
        self._values: dict[K, dict[V, None]] = {}

    def add(self, key: K, value: V) -> None:
        """Add a value to a key, unless the key has it."""
        self._values.setdefault(key, {})[value] = None

    def discard(self, key: K, value: V) -> None:
        """Remove a value from a key, if the key has it."""
        if (values := self._values.get(key)) is not None:
            values.pop(value, None)
            if not values:
                del self._values[key]

    def of(self, keys: Iterable[K]) -> list[V]:
        """Return the values of these keys, each once."""
        return list({value: None for key in keys for value in self._values.get(key, ())})
