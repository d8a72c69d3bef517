"""What every unary method for other brokers does before and after its own work."""

from collections.abc import Awaitable, Callable, Coroutine
from functools import wraps
from typing import TYPE_CHECKING, Any, Protocol

from ottla.common.grpc.errors import abort
from ottla.common.security.identity import check_broker
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class FromBroker(Protocol):
    """A message that names the broker that sends it."""

    broker_id: int


def for_brokers[Servicer, Request: FromBroker, Response](
    method: Callable[[Servicer, Request], Awaitable[Response]],
) -> Callable[[Servicer, Request, Context], Coroutine[Any, Any, Response]]:
    """Check that the caller is the broker that it names, and end with any error as the status."""

    @wraps(method)
    async def served(servicer: Servicer, request: Request, context: Context) -> Response:
        try:
            check_broker(context.auth_context(), BrokerId(request.broker_id))
            return await method(servicer, request)
        except OttlaError as error:
            await abort(context, error)

    return served
