"""Like ``copy.replace``, but mypy checks its keywords, for both dataclasses and structs.

Public values are dataclasses. Values internal to a broker are ``msgspec.Struct``, whose methods are
precompiled, whereas dataclasses generate and compile theirs at every start.
"""

import dataclasses
from typing import TYPE_CHECKING

from msgspec import Struct, structs

__all__ = ["replace"]

if TYPE_CHECKING:
    from dataclasses import replace  # whose keywords mypy checks, against either kind
else:

    def replace(value: object, /, **changes: object) -> object:
        """Return a copy of ``value`` in which these fields are changed."""
        if isinstance(value, Struct):
            return structs.replace(value, **changes)
        return dataclasses.replace(value, **changes)
