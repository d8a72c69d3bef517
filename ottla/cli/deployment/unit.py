"""The systemd unit of a server. Its limits are those of ``systemd/ottla.service``."""

import shlex
import sys
from typing import Final

from ottla.cli.deployment.layout import USER

SANDBOX: Final = """\
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
NoNewPrivileges=yes
CapabilityBoundingSet=
ProtectControlGroups=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
RestrictSUIDSGID=yes
LockPersonality=yes
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
"""
"""The restrictions that the units of a server share."""

_UNIT: Final = """\
# All Ottla brokers of this server. Each installation or restart replaces this file;
# change it with: systemctl edit ottla-server

[Unit]
Description=Ottla server
Wants=network-online.target
After=network-online.target time-sync.target
# Wanted, not required: systemd never retries a service whose requirement has failed, so a disk
# that appears late would leave the server down. No broker starts without its data.
Wants=var-lib-ottla.mount
After=var-lib-ottla.mount local-fs.target remote-fs.target
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart={command}
# For secrets, such as the keys of the archive's bucket.
EnvironmentFile=-/etc/ottla/server.env
User={user}
SyslogIdentifier=ottla
# Also after a stray signal, such as SIGHUP. Only systemctl stops the service for good.
Restart=always
RestartSec=2
# SIGTERM goes to the supervisor alone, whose brokers transfer leadership before they stop.
KillMode=mixed
TimeoutStopSec=90
# If the kernel kills a broker for lack of memory, the supervisor restarts it.
OOMPolicy=continue
LimitNOFILE=524288

# StateDirectory would require the mount.
ReadWritePaths=-/var/lib/ottla
{sandbox}
[Install]
WantedBy=multi-user.target
"""


def service_command() -> tuple[str, ...]:
    """Return the command of the service, with the Python of this process."""
    return (sys.executable, "-P", "-m", "ottla", "server", "run")


def unit_text() -> str:
    """Return the unit, which runs the Python of this process."""
    command = shlex.join(service_command())
    return _UNIT.format(command=command.replace("%", "%%"), user=USER, sandbox=SANDBOX)
