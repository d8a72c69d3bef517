"""A sequence whose items are computed when they are read, so that a reader can take turns."""

from collections.abc import Callable, Iterator, Sequence
from typing import Any


class Computed[T](Sequence[T]):
    """Nothing is cached, so an item shows the state at the moment of reading."""

    def __init__(self, length: int, item_at: Callable[[int], T]) -> None:
        self._indexes = range(length)
        self._item_at = item_at

    def __len__(self) -> int:
        return len(self._indexes)

    def __iter__(self) -> Iterator[T]:
        return map(self._item_at, self._indexes)

    def __getitem__(self, index: int | slice) -> Any:  # noqa: ANN401 -- an item, or a list of them
        if isinstance(index, slice):
            return list(map(self._item_at, self._indexes[index]))
        return self._item_at(self._indexes[index])
