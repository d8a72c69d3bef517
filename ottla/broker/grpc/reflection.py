"""The standard reflection service, extended to find methods by their full names."""

from collections.abc import Sequence
from typing import cast

import grpc
from google.protobuf import descriptor_pool
from grpc_reflection.v1alpha import reflection, reflection_pb2_grpc


class _PoolWithMethods:
    """The default descriptor pool, whose own search for symbols omits methods."""

    def __init__(self) -> None:
        self._pool = descriptor_pool.Default()

    def __getattr__(self, name: str) -> object:
        return getattr(self._pool, name)

    def FindFileContainingSymbol(self, symbol: str) -> object:
        """Return the descriptor of the file that defines ``symbol``, or raise :exc:`KeyError`."""
        try:
            return self._pool.FindFileContainingSymbol(symbol)
        except KeyError:
            service_name, _, method = symbol.rpartition(".")
            service = self._pool.FindServiceByName(service_name)
            if method not in service.methods_by_name:
                raise
            return service.file


def enable_reflection(services: Sequence[str], server: grpc.aio.Server) -> None:
    """Describe ``services``, which are full names, to tools such as ``grpcurl``."""
    pool = cast("descriptor_pool.DescriptorPool", _PoolWithMethods())
    servicer = reflection.aio.ReflectionServicer(services, pool=pool)  # type: ignore[attr-defined]
    reflection_pb2_grpc.add_ServerReflectionServicer_to_server(servicer, server)
