"""Records the plan of ``ottla server``, and keeps the servers that it has removed out.

The installer decides whether its plan descends from the recorded one, and names the revision that
it has compared. So of two administrators who install at the same time, only one succeeds.

A removal is recorded before the server is drained, and is permanent. The server's brokers may
restart for as long as they are registered, because they may have the only replica of a partition.
A broker that is unregistered without a plan may register again.
"""

from typing import Final

from ottla.controller import records
from ottla.controller.decisions import Decision, decided
from ottla.controller.requests import RecordServerPlan
from ottla.controller.state import MetadataState
from ottla.model.errors import InvalidRequestError, PolicyViolationError
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.model.server_plan import SERVERS_MAX, server_number

SERVER_NAME_CHARACTERS_MAX: Final = 253
"""The limit of a DNS name."""


def record_server_plan(state: MetadataState, request: RecordServerPlan) -> Decision[None]:
    """Decide that a plan replaces the recorded one. Servers that were removed stay removed."""
    plan, before = request.plan, state.image.server_plan
    if (
        plan.revision <= 0
        or not 0 < len(plan.installed_on) <= SERVER_NAME_CHARACTERS_MAX
        or not all(1 <= each <= SERVERS_MAX for each in plan.removed_servers)
    ):
        raise InvalidRequestError(
            "the plan is not valid; specify a positive revision, a server's name, and numbers of "
            f"removed servers from 1 to {SERVERS_MAX}"
        )
    revision = 0 if before is None else before.revision
    if revision == plan.revision:
        return decided(state, None)
    if revision != request.replaces_revision:
        raise PolicyViolationError(
            f"the cluster has the plan of revision {revision}, not {request.replaces_revision}, "
            "because another installation is running; repeat this one when that has ended"
        )
    removed = {*plan.removed_servers, *(before.removed_servers if before else ())}
    plan = replace(plan, removed_servers=tuple(sorted(removed)))
    return decided(state, None, (records.server_plan_recorded(plan),))


def check_not_removed(image: ClusterImage, broker_id: BrokerId, host: str) -> None:
    """Raise :exc:`PolicyViolationError` if an unregistered broker belongs to a removed server."""
    if image.server_plan is None or broker_id in image.brokers:
        return
    if server_number(broker_id) in image.server_plan.removed_servers:
        raise PolicyViolationError(
            f"the server {host} was removed from the cluster, so its broker {broker_id} cannot "
            "register; run 'sudo systemctl disable --now ottla-server' there. To use the machine "
            "again, empty /var/lib/ottla, and add it to the plan as a new server"
        )
