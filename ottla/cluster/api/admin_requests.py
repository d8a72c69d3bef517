"""The controller requests that clients may submit unchanged, and what each one requires.

The table has no default. Brokers send their own requests, such as ``FenceBroker``, to the same
controller, and others need a permission per topic, so a type that is not listed is rejected.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from msgspec import Struct

from ottla.controller import demotions, move_goals, requests, server_plans
from ottla.model.acls import Operation
from ottla.model.errors import ClusterAuthorizationError
from ottla.model.image import ClusterImage


class Requirements(Struct, frozen=True):
    """What a broker checks before it sends a request to the controller."""

    operation: Operation
    """The permission that the caller needs on the cluster."""
    check_level: Callable[[ClusterImage], None] | None = None
    """Raises below the metadata level from which every controller supports the request."""


_REQUIREMENTS: Final[Mapping[type, Requirements]] = {
    requests.StartMoves: Requirements(Operation.ALTER, move_goals.check_level),
    requests.DescribeMoves: Requirements(Operation.DESCRIBE, move_goals.check_level),
    requests.CancelMoves: Requirements(Operation.ALTER, move_goals.check_level),
    requests.ListReportedLogs: Requirements(Operation.DESCRIBE),
    requests.SetDraining: Requirements(Operation.ALTER),
    requests.SetDemotion: Requirements(Operation.ALTER, demotions.check_level),
    requests.UnregisterBroker: Requirements(Operation.ALTER),
    requests.RecordServerPlan: Requirements(Operation.ALTER, server_plans.check_level),
    requests.ReadmitVoter: Requirements(Operation.ALTER),
    requests.SetFeatureLevel: Requirements(Operation.ALTER),
}


def requirements_of(request: requests.TypedRequest[object]) -> Requirements:
    """Return a request's requirements; raises :exc:`ClusterAuthorizationError` if not listed."""
    kind = type(request)
    if kind not in _REQUIREMENTS:
        raise ClusterAuthorizationError(
            f"{kind.__name__} is not an administrative request, so no client may submit it"
        )
    return _REQUIREMENTS[kind]
