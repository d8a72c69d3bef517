"""Of all controller requests, clients can submit only the administrative ones, with permission."""

from contextlib import suppress
from typing import get_args

import pytest

from ottla.cluster.serving.access.administration import AuthorizedAdministrationService
from ottla.cluster.serving.services.administration import BrokerAdministrationService
from ottla.controller.requests import Request
from ottla.model.errors import ClusterAuthorizationError, UnsupportedVersionError
from tests.cluster.serving.services.test_authorized_produce import ann  # noqa: F401
from tests.integration.access.checked_services import Cluster, Service

pytestmark = pytest.mark.usefixtures("ann")

READING = {"DescribeMoves", "ListReportedLogs"}
CHANGING = {
    "StartMoves",
    "CancelMoves",
    "SetDraining",
    "SetDemotion",
    "UnregisterBroker",
    "RecordServerPlan",
    "ReadmitVoter",
    "SetFeatureLevel",
}
MOVES = {"StartMoves", "DescribeMoves", "CancelMoves"}


@pytest.fixture
def inner():
    return Service(submit=lambda request, **_: request)


async def passed_on(service, inner):
    """Submit a request of every type, and return the names of those that reach ``inner``."""
    for kind in get_args(Request):
        request = kind(**dict.fromkeys(kind.__struct_fields__))
        with suppress(ClusterAuthorizationError, UnsupportedVersionError):
            assert await service.submit(request) is request
    return {type(request).__name__ for _, request in inner.calls}


@pytest.mark.parametrize(
    ("rights", "expected"),
    [
        ((), set()),
        (("alter_configs cluster", "cluster_action cluster", "all topic *"), set()),
        (("describe cluster",), READING),
        (("alter cluster",), READING | CHANGING),
        (("all cluster",), READING | CHANGING),
    ],
)
async def test_permissions_decide_which_requests_reach_the_service(inner, rights, expected):
    service = AuthorizedAdministrationService(inner, Cluster(*rights).authorizer)

    assert await passed_on(service, inner) == expected


async def test_without_acls_only_administrative_requests_reach_the_controller(inner):
    cluster = Cluster()
    service = BrokerAdministrationService(inner, None, metadata=cluster, measure=None, workers=None)

    assert await passed_on(service, inner) == READING | CHANGING
