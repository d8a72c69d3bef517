"""Callbacks that do not keep their owner alive.

An object that gives one of its methods to a part of itself, such as its timer, is a reference
cycle. If it has lived for a while, only a full garbage collection would free it.
"""

from collections.abc import Callable
from functools import partial
from typing import cast
from weakref import ref


def weakly[Owner, *Arguments](
    owner: Owner, method: Callable[[Owner, *Arguments], None]
) -> Callable[[*Arguments], None]:
    """Return a callback that calls ``method`` of ``owner``, unless that has been freed."""
    return cast("Callable[[*Arguments], None]", partial(_call, ref(owner), method))


def _call[Owner](reference: ref[Owner], method: Callable[..., None], *arguments: object) -> None:
    if (owner := reference()) is not None:
        method(owner, *arguments)
