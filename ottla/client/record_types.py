"""What type checkers infer from ``key_type`` and ``value_type``.

A client's constructor has overloads, of which the first that matches applies:

1. A setting that is :data:`Unspecified` gives ``Any``.
2. Any other type, also a union such as ``Order | None``, gives that type.
3. What is only known at run time, such as a variable of type ``object``, gives ``Any``.

``Key`` and ``Value`` default to ``Any``, so a bare ``Consumer`` is a complete annotation. Python
3.14 has no ``TypeForm``, but type checkers include ``typing_extensions``.

At run time, the classes accept type arguments but are not generic. Otherwise a program's
``class Typed(Generic[T], Consumer)`` would have no consistent order of bases, and a record that is
sent as a value would be checked less strictly.
"""

# ruff: noqa: PLC0105 -- users see the names of the type variables

from types import GenericAlias
from typing import TYPE_CHECKING, Any, NamedTuple

__all__ = ["Generic", "Key", "Value"]

if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Generic, Never, Protocol, TypeVar

    Key = TypeVar("Key", covariant=True, default=Any)
    Value = TypeVar("Value", covariant=True, default=Any)

    class ExactlyObject(Protocol):
        """Matches ``object`` but no subclass, because a writable attribute is invariant."""

        @property
        def __class__(self) -> type[object]: ...

        @__class__.setter
        def __class__(self, kind: type[object], /) -> None: ...

    type Unspecified = type[ExactlyObject | Iterable[Never]] | None
    """No type, ``object`` for any JSON, or a container without the type of its items, such as
    ``dict``. Taken literally, ``object`` would allow no operation, and pyright's strict mode would
    report each use of such a container.
    """
else:
    Key = Value = Any

    class _Alias(GenericAlias):
        def __mro_entries__(self, bases: tuple[object, ...]) -> tuple[type, ...]:
            # A named tuple may have no other base, and already accepts type arguments.
            return () if NamedTuple in bases else (self.__origin__,)

    class Generic:
        """Allows ``Consumer[str, Order]``, and does nothing else."""

        __slots__ = ()
        __class_getitem__ = classmethod(_Alias)
