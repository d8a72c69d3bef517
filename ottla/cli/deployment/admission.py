"""Asks the other servers whether a join file may be installed, before anything is changed.

``lineage`` and ``founding`` make the decisions.
"""

import tempfile
from contextlib import suppress
from pathlib import Path

from ottla.cli.client_loop import run_client
from ottla.cli.connection import CLIENT_ID
from ottla.cli.deployment.converge import agree_on_plan
from ottla.cli.deployment.files import PRIVATE, write_file
from ottla.cli.deployment.founding import check_may_found
from ottla.cli.deployment.handshakes import issuer_at, why_not_serving
from ottla.cli.deployment.join_file import Cluster, JoinFile
from ottla.cli.deployment.layout import GRPC_PORT, Installation, Layout, first_addresses
from ottla.cli.deployment.lineage import check_may_install, is_same_plan
from ottla.cli.deployment.plan import authority_prefix
from ottla.client.admin.admin import Admin
from ottla.client.errors import BrokerUnavailableError, NoResponseError
from ottla.common.config.addresses import Address
from ottla.common.security.certificates import expiry_ms
from ottla.common.security.identity import INSTALLER
from ottla.model.administration import BrokerDescription
from ottla.model.errors import OttlaError, PolicyViolationError
from ottla.model.ids import NO_BROKER


def installer_admin(cluster: Cluster, authorities: Path, credential: Path) -> Admin:
    """Return a client for which neither the environment nor a profile chooses cluster or user."""
    return Admin(
        first_addresses(cluster.servers + cluster.removed, GRPC_PORT),
        cluster_id=cluster.cluster_id,
        ssl_ca_location=authorities,
        ssl_certificate_location=credential,
        ssl_key_location=credential,
        client_id=CLIENT_ID,
        profile="",
    )


async def describe_controller(admin: Admin) -> BrokerDescription | None:
    """Return the broker that is the controller now; ``None`` if there is none within reach.

    The cluster's metadata cannot tell, because it keeps naming the last one that was elected.
    """
    leader_id = (await admin.describe_quorum()).leader_id
    if leader_id != NO_BROKER:
        with suppress(BrokerUnavailableError, NoResponseError):
            return await admin.describe_broker(leader_id, with_partitions=False)
    return None


def admit_founder(join: JoinFile, installed: Installation | None, now_ms: int) -> None:
    """Raise :exc:`CommandError` unless this server may create the cluster.

    A broker counts even if this file does not know its CA, which may have been replaced since.
    """
    cluster = join.cluster
    check_may_install(join, join.server_name, installed, None)
    running = [
        each.host
        for each in _addresses(cluster)
        if (issuer_at(each) or "").startswith(authority_prefix(cluster.name))
    ]
    check_may_found(cluster, join.server_name, installed, running=running, now_ms=now_ms)


def admit_plan(join: JoinFile, installed: Installation | None, layout: Layout, now_ms: int) -> None:
    """Raise :exc:`CommandError` if the plan is outdated; otherwise the cluster records it.

    A server must be able to get new files while the cluster is down, as when its certificates have
    expired. It then decides alone, and asks the cluster later, before it changes anything there.
    """
    authorities, credential = join.cluster.authorities, join.credentials[INSTALLER].encode()
    if installed is not None and is_same_plan(join, installed):
        # The cluster may not trust the file's CA yet, or any more.
        authorities += installed.cluster.authorities
        with suppress(FileNotFoundError, ValueError):
            present = layout.credential(INSTALLER).read_bytes()
            credential = present if expiry_ms(present) > now_ms else credential
    is_up = any(why_not_serving(each, authorities) is None for each in _addresses(join.cluster))
    if not (is_up and run_client(_agrees(join, installed, authorities.encode(), credential))):
        check_may_install(join, join.server_name, installed, None)


async def _agrees(
    join: JoinFile, installed: Installation | None, authorities: bytes, credential: bytes
) -> bool:
    """Return whether the cluster has accepted the plan, as opposed to being unavailable."""
    with tempfile.TemporaryDirectory() as temporary:
        files = Path(temporary) / "ca.pem", Path(temporary) / "installer.pem"
        for file, content in zip(files, (authorities, credential), strict=True):
            write_file(file, content, PRIVATE)
        try:
            async with installer_admin(join.cluster, *files) as admin:
                await agree_on_plan(admin, join, join.server_name, installed)
        except PolicyViolationError:
            raise
        except OttlaError:
            return False
    return True


def _addresses(cluster: Cluster) -> list[Address]:
    return [Address(each.name, GRPC_PORT) for each in cluster.servers + cluster.removed]
