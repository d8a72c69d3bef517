"""The interface for the contracts of topics; see :mod:`ottla.model.contract`."""

from collections.abc import Awaitable, Callable
from typing import Protocol

from ottla.cluster.api.deadline import Deadline
from ottla.common.schemas.codec.framing import Part
from ottla.common.schemas.writer_schema import WriterSchema
from ottla.model.contract import Contract, NewKey

type Decide = Callable[[str, NewKey, Deadline], Awaitable[Contract]]
"""Like :meth:`ContractsService.contract`, for a broker's writer that has checked the rights."""


class ContractsService(Protocol):
    """Applies the rights of :data:`~ottla.cluster.api.access.CALLER`."""

    async def contract(self, topic: str, part: Part, new_key: NewKey | None = None) -> Contract:
        """Return a contract. For keys, the topic's records or else ``new_key`` decide what is open.

        Raises:
            TopicAuthorizationError: the caller may not describe the topic, or write ``new_key``.
            LeaderNotAvailableError: there is a ``new_key``, but no partition could be read.
        """

    def known(self, topic: str) -> Contract:
        """Return what is decided so far, without waiting. It checks no rights."""

    async def schema(
        self, topic: str, part: Part, contract: Contract, *, is_compiled: bool
    ) -> WriterSchema | None:
        """Return the schema of keys or values in a contract, if they have one.

        With ``is_compiled``, Protobuf comes as descriptors, for a client that has no compiler.
        Raises :exc:`InvalidConfigError` if the registry no longer has the schema of the keys.
        """
