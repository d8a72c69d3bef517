"""How client commands on a server reach its cluster without a profile."""

from ottla.cli.deployment.layout import GRPC_PORT, Installation, Layout, first_addresses
from ottla.client.profile import Profile
from ottla.common.security.identity import INSTALLER


def profile_of_root(installation: Installation, layout: Layout) -> Profile:
    """Return the profile with the installer's certificate, whose key only root can read.

    The other servers follow this one, so that commands also work while its brokers are down.
    """
    cluster, credential = installation.cluster, layout.credential(INSTALLER)
    servers = dict.fromkeys((installation.server, *cluster.servers))
    return Profile(
        {
            "bootstrap_servers": first_addresses(servers, GRPC_PORT),
            "cluster_id": cluster.cluster_id,
            "ssl_ca_location": layout.authorities,
            "ssl_certificate_location": credential,
            "ssl_key_location": credential,
        }
    )
