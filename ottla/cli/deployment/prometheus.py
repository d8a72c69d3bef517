"""The files with which Prometheus scrapes all brokers of a plan, and alerts.

A plan does not know how many brokers fit on a server. So the configuration names each server's
first broker, which lists the others. Prometheus scrapes an address once, however it has found it.

Prometheus logs in with a certificate that lasts as long as the CA. Its files therefore change only
with the list of servers, or with the CA, when every client needs the new ``ca.pem`` anyway.
"""

import json
from collections.abc import Iterable
from importlib import resources
from pathlib import Path
from typing import Final

from ottla.cli.certificates.create import AUTHORITY_DAYS_MIN
from ottla.cli.deployment.backup_plan import BACKUP_METRICS_PORT
from ottla.cli.deployment.files import PRIVATE, write_file
from ottla.cli.deployment.join_file import Cluster
from ottla.cli.deployment.layout import HTTP_PORT, SCRAPER
from ottla.common.config.addresses import Address
from ottla.common.security.certificates import Authority

DIRECTORY: Final = "prometheus"
_DIRECTORY_MODE: Final = 0o700

_TLS: Final = "{ca_file: ottla-%s-ca.pem, cert_file: ottla-%s.pem, key_file: ottla-%s.pem}"
"""The files of several clusters can share a directory, because they have the plan's name."""

_BROKERS: Final = """\
# Each new plan of the cluster {name} replaces this file; see docs/servers.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - ottla-alerts.yml
scrape_configs:
  - job_name: ottla-{name}
    scheme: https
    tls_config: {tls}
    static_configs:
      - targets: {targets}
    # The first broker of each server lists the other brokers of that server.
    http_sd_configs:
"""
_DISCOVERY: Final = """\
      - url: "https://{address}/metrics/targets"
        tls_config: {tls}
"""
_BACKUPS: Final = """\
  - job_name: backup-ottla-{name}
    static_configs:
      - targets: {targets}
"""


def write_prometheus_files(cluster: Cluster, authority: Authority, plan_directory: Path) -> None:
    """Write the configuration, the alert rules and the login; raises :exc:`OSError`."""
    files = {
        "prometheus.yml": configuration(cluster).encode(),
        "ottla-alerts.yml": (resources.files("ottla.cli.deployment") / "alerts.yml").read_bytes(),
        f"ottla-{cluster.name}-ca.pem": cluster.authorities.encode(),
        f"ottla-{cluster.name}.pem": authority.issue(SCRAPER, days=AUTHORITY_DAYS_MIN).combined,
    }
    directory = plan_directory / DIRECTORY
    directory.mkdir(mode=_DIRECTORY_MODE, exist_ok=True)
    for name, content in files.items():
        write_file(directory / name, content, PRIVATE)


def configuration(cluster: Cluster) -> str:
    """Return ``prometheus.yml``, whose paths are relative to its own directory."""
    name, tls = cluster.name, _TLS.replace("%s", cluster.name)
    brokers = [Address(each, HTTP_PORT) for each in cluster.names]
    text = _BROKERS.format(name=name, tls=tls, targets=_listed(brokers))
    text += "".join(_DISCOVERY.format(address=each, tls=tls) for each in brokers)
    if cluster.backups is not None:
        services = (Address(each, BACKUP_METRICS_PORT) for each in cluster.names)
        text += _BACKUPS.format(name=name, targets=_listed(services))
    return text


def _listed(addresses: Iterable[Address]) -> str:
    return json.dumps([str(each) for each in addresses])
