"""Visits and replaces the scalars inside structs, lists and maps."""

from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pyarrow as pa
from pyarrow import types

type Path = tuple[str, ...]
"""The names of the fields that lead to a scalar. Lists and maps add nothing to it."""

type _Change = Callable[[Path, pa.Array, Any], pa.Array]


def leaves_of(kind: pa.DataType, path: Path = ()) -> Iterator[tuple[Path, pa.DataType]]:
    """Yield the scalar types in a type."""
    if types.is_struct(kind):
        for field in kind:
            yield from leaves_of(field.type, (*path, field.name))
    elif types.is_map(kind) or types.is_list(kind):
        yield from leaves_of(kind.item_type if types.is_map(kind) else kind.value_type, path)
    else:
        yield path, kind


def with_leaf_types(
    kind: pa.DataType, change: Callable[[Path, pa.DataType], pa.DataType], path: Path = ()
) -> pa.DataType:
    """Return a type with other scalar types."""
    if types.is_struct(kind):
        return pa.struct({f.name: with_leaf_types(f.type, change, (*path, f.name)) for f in kind})
    if types.is_map(kind):
        return pa.map_(kind.key_type, with_leaf_types(kind.item_type, change, path))
    if types.is_list(kind):
        return pa.list_(with_leaf_types(kind.value_type, change, path))
    return change(path, kind)


def with_leaves(array: pa.Array, change: _Change) -> pa.Array:
    """Return an array with other scalars. ``change`` also gets the row number of each scalar."""
    return _visit(change, array, (), np.arange(len(array)))


def _visit(change: _Change, part: pa.Array, path: Path, rows: Any) -> pa.Array:
    """A recursive closure would be a cycle, which holds the records until garbage collection."""
    kind = part.type
    if types.is_struct(kind):
        fields = zip(kind.names, part.flatten(), strict=True)
        children = [_visit(change, child, (*path, name), rows) for name, child in fields]
        return pa.StructArray.from_arrays(children, kind.names, mask=part.is_null())
    if not types.is_map(kind) and not types.is_list(kind):
        return change(path, part, rows)
    edges = part.offsets.to_numpy() if len(part) else np.zeros(1, np.int32)
    items, offsets = part.values[edges[0] : edges[-1]], pa.array(edges - edges[0])
    rows = np.repeat(rows, np.diff(edges))
    if types.is_list(kind):
        return pa.ListArray.from_arrays(
            offsets, _visit(change, items, path, rows), mask=part.is_null()
        )
    keys, values = items.flatten()
    return pa.MapArray.from_arrays(
        offsets, keys, _visit(change, values, path, rows), mask=part.is_null()
    )
