"""Makes the imports of a command cheaper."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def without_collections() -> Iterator[None]:
    """Pause the garbage collector. Imports create many objects, and nearly all of them stay."""
    gc.disable()
    try:
        yield
    finally:
        gc.enable()
