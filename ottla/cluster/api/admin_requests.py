"""The controller requests that clients may submit unchanged, and what each one requires.

The table has no default. Brokers send their own requests, such as ``FenceBroker``, to the same
controller, and others need a permission per topic, so a type that is not listed is rejected.
"""

from collections.abc import Mapping
from typing import Final

from ottla.controller import requests
from ottla.model.acls import Operation
from ottla.model.errors import ClusterAuthorizationError

_OPERATIONS: Final[Mapping[type, Operation]] = {
    requests.StartMoves: Operation.ALTER,
    requests.DescribeMoves: Operation.DESCRIBE,
    requests.CancelMoves: Operation.ALTER,
    requests.ListReportedLogs: Operation.DESCRIBE,
    requests.SetDraining: Operation.ALTER,
    requests.SetDemotion: Operation.ALTER,
    requests.UnregisterBroker: Operation.ALTER,
    requests.RecordServerPlan: Operation.ALTER,
    requests.ReadmitVoter: Operation.ALTER,
    requests.SetFeatureLevel: Operation.ALTER,
}


def operation_of(request: requests.TypedRequest[object]) -> Operation:
    """Return the permission needed on the cluster, or raise :exc:`ClusterAuthorizationError`."""
    kind = type(request)
    if kind not in _OPERATIONS:
        raise ClusterAuthorizationError(
            f"{kind.__name__} is not an administrative request, so no client may submit it"
        )
    return _OPERATIONS[kind]
