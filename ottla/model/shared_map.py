"""An immutable mapping whose changed copies share most of their memory, and know what changed.

Each entry of the metadata log makes a new image. Neither making it, nor finding out what it has
changed, may take a step for each topic of the cluster. So a map is a large dictionary that its
copies share, and a small one with the recent changes, which a copy duplicates. The two are merged
when the small one exceeds the square root of the large one, or when all items are read.

A map also remembers the keys of its latest changes, from which :func:`changed_keys` compares it
with an earlier copy. Items are in the order of their insertion, except that a key which was removed
and added again may keep its earlier place.
"""

from collections.abc import Collection, ItemsView, Iterator, KeysView, Mapping, ValuesView
from typing import Any, Final, overload

CHANGES_REMEMBERED_MAX: Final = 128
"""A comparison with an older copy reads all items, so at most once in this many changes."""


class SharedMap[K, V](Mapping[K, V]):
    """An immutable mapping whose changed copies share memory. Its values are never ``None``."""

    __slots__ = ("_count", "_history", "_layers", "_version")

    def __init__(self, items: Mapping[K, V] | None = None) -> None:
        shared = dict(items or {})
        self._layers: tuple[dict[K, V], dict[K, V | None]] = shared, {}
        """The shared and the recent items. Threads may read it, so it is replaced as a whole."""
        self._count = len(shared)
        self._version = object()
        self._history: tuple[tuple[object, tuple[K, ...]], ...] = ()
        """Earlier versions, the latest first, each with the keys that changed after it."""

    def __repr__(self) -> str:
        return f"<SharedMap of {self._count} items>"

    def __getitem__(self, key: K) -> V:
        shared, recent = self._layers
        if not recent or key not in recent:
            return shared[key]
        if (value := recent[key]) is None:
            raise KeyError(key)
        return value

    def __contains__(self, key: object) -> bool:
        shared, recent = self._layers
        if recent and key in recent:
            return recent[key] is not None
        return key in shared

    def __iter__(self) -> Iterator[K]:
        return iter(self._merged())

    def __len__(self) -> int:
        return self._count

    @overload
    def get(self, key: K, /) -> V | None: ...

    @overload
    def get[T](self, key: K, default: V | T, /) -> V | T: ...

    def get(self, key: K, default: Any = None, /) -> Any:
        """Return the value of a key, or ``default``."""
        shared, recent = self._layers
        value = recent[key] if recent and key in recent else shared.get(key)
        return default if value is None else value

    def keys(self) -> KeysView[K]:
        """Return all keys; use ``in`` to look for some."""
        return self._merged().keys()

    def values(self) -> ValuesView[V]:
        """Return all values."""
        return self._merged().values()

    def items(self) -> ItemsView[K, V]:
        """Return all items."""
        return self._merged().items()

    def changed(self, changes: Mapping[K, V | None]) -> SharedMap[K, V]:
        """Return a copy with these items; ``None`` removes a key."""
        if not changes:
            return self
        shared, recent = self._layers
        copy: SharedMap[K, V] = SharedMap()
        copy._layers = shared, {**recent, **changes}
        copy._count = self._count + sum(
            (value is not None) - (key in self) for key, value in changes.items()
        )
        copy._history = (
            (self._version, tuple(changes)),
            *self._history[: CHANGES_REMEMBERED_MAX - 1],
        )
        if len(copy._layers[1]) ** 2 > len(shared):
            copy._merged()
        return copy

    def keys_changed_since(self, earlier: SharedMap[K, V]) -> Collection[K] | None:
        """Return the keys that were set or removed; ``None`` if that is not remembered."""
        for age, (version, _) in enumerate(self._history):
            if version is earlier._version:
                return {key: None for _, keys in self._history[age::-1] for key in keys}
        return None

    def _merged(self) -> dict[K, V]:
        shared, recent = self._layers
        if recent:
            shared = shared.copy()
            for key, value in recent.items():
                if value is None:
                    shared.pop(key, None)
                else:
                    shared[key] = value
            self._layers = shared, {}
        return shared


def with_changes[K, V](items: Mapping[K, V], changes: Mapping[K, V | None]) -> Mapping[K, V]:
    """Return a mapping with these changes, or the same one without any; ``None`` removes a key."""
    if not changes:
        return items
    return (items if isinstance(items, SharedMap) else SharedMap(items)).changed(changes)


def changed_keys[K, V](before: Mapping[K, V], after: Mapping[K, V]) -> list[K]:
    """Return the keys that only one of two mappings has, or whose values are different objects."""
    if before is after:
        return []
    keys = None
    if isinstance(before, SharedMap) and isinstance(after, SharedMap):
        keys = after.keys_changed_since(before)
    if keys is not None:
        return [key for key in keys if before.get(key) is not after.get(key)]
    old, new = dict(before.items()), dict(after.items())
    return [key for key in old | new if old.get(key) is not new.get(key)]


def removed_keys[K, V](before: Mapping[K, V], after: Mapping[K, V]) -> list[K]:
    """Return the keys that only the earlier of two mappings has."""
    return [key for key in changed_keys(before, after) if key not in after]


def with_members[K, V](
    sets: SharedMap[K, frozenset[V]], changes: Mapping[tuple[K, V], bool]
) -> SharedMap[K, frozenset[V]]:
    """Return a map of sets in which each pair of a key and a member is present, or is not."""
    changed: dict[K, set[V]] = {}
    for (key, member), is_present in changes.items():
        if key not in changed:
            changed[key] = set(sets.get(key, ()))
        if is_present:
            changed[key].add(member)
        else:
            changed[key].discard(member)
    return sets.changed({key: frozenset(members) or None for key, members in changed.items()})
