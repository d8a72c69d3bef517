"""What must hold before a server is changed or restarted. Checks raise :exc:`CommandError`."""

import ipaddress
from collections.abc import Collection
from pathlib import Path
from typing import Final

from ottla.cli.deployment.join_file import JoinFile
from ottla.cli.deployment.layout import (
    GRPC_PORT,
    HTTP_PORT,
    KAFKA_PORT,
    REPLICATION_PORT,
    USER,
    Installation,
    Layout,
    broker_addresses,
)
from ottla.cli.deployment.machine import Machine
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.server.ports import Endpoint, check_port
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.registry_settings import REGISTRY_PORT_DEFAULT
from ottla.common.runtime.listening import EVERY_ADDRESS
from ottla.common.runtime.posix import PosixFileSystem
from ottla.common.security.certificates import expiry_ms
from ottla.common.security.expiry import day
from ottla.common.security.identity import BROKER_NAME_PREFIX
from ottla.model.server_plan import server_number
from ottla.model.wording import duration
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE, read_meta_properties

CLOCK_DIFFERENCE_MAX_MS: Final = 60_000
"""No clock that is synchronized is this wrong; ``doctor`` reports smaller differences."""

SYNC_SLOW_MS: Final = 10.0
SYNC_MAX_MS: Final = 500.0
"""A controller steps down after one second without a majority, and each entry needs two syncs."""


def check_names(join: JoinFile, machine: Machine, *, with_peers: bool) -> None:
    """Check that the file is for this server, and that the others can be found from here."""
    name = join.server_name
    addresses = machine.addresses_of(name)
    if not any(map(machine.has_address, addresses)):
        found = f"is {', '.join(addresses)}, not this machine" if addresses else "does not resolve"
        raise CommandError(
            f"the join file is for {name}, which {found}; use the file of this server, or, if this "
            f"is {name}, {_how_to_own(name)}. {_how_to_rename(join, name)}"
        )
    for peer in join.cluster.names if with_peers else ():
        if peer == name:
            continue
        if not (addresses := machine.addresses_of(peer)):
            raise CommandError(
                f"the server {peer} does not resolve on {name}; add it to DNS or /etc/hosts. "
                + _how_to_rename(join, peer)
            )
        if any(map(machine.has_address, addresses)):
            raise CommandError(
                f"the servers {peer} and {name} are both this machine; correct DNS or /etc/hosts. "
                + _how_to_rename(join, peer)
            )


def _how_to_rename(join: JoinFile, name: str) -> str:
    return (
        "If the name is wrong, replace it on your workstation: ottla server plan "
        f"{join.cluster.name} NEW-NAME --remove {name}"
    )


def _how_to_own(name: str) -> str:
    """Say how a server behind NAT reaches itself by its public name or address."""
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return (
            "add that name with one of its own addresses to /etc/hosts. Behind NAT, that is its "
            "private address, which 'hostname -I' shows"
        )
    return (
        f"behind NAT, run 'sudo ip address add {name} dev lo', and add that address to the "
        "machine's network configuration, so that it survives a reboot"
    )


def check_addresses(installation: Installation, machine: Machine) -> None:
    """Check that the brokers can listen where this server and the others will look for them."""
    name, settings = installation.server_name, machine.layout.settings
    host = broker_addresses(installation, machine.layout, GRPC_PORT)[0].host
    peers = [each for each in installation.cluster.names if each != name]
    of_peers = [address for peer in peers for address in machine.addresses_of(peer)]
    if peers and not of_peers:
        raise CommandError(
            f"none of the other servers, such as {peers[0]}, resolves on {name}; add them to DNS "
            "or /etc/hosts"
        )
    if host in EVERY_ADDRESS:
        return
    listening = [*filter(machine.has_address, machine.addresses_of(host))]
    if not listening:
        raise CommandError(
            f"listen.host in {settings} is {host}, which is not an address of this machine; "
            "remove that setting or, behind NAT, set it to the private address"
        )
    if all(map(_is_loopback, listening)) and not all(map(_is_loopback, of_peers)):
        raise CommandError(
            f"listen.host in {settings} is {host}, so the other servers cannot reach {name}; "
            "remove that setting, or set it to an address that they reach"
        )
    own = [*filter(machine.has_address, machine.addresses_of(name))]
    if own and set(own).isdisjoint(listening):
        raise CommandError(
            f"{name} is {', '.join(own)} here, but its brokers listen only on {listening[0]}; "
            f"remove listen.host from {settings}, or make the name resolve to {listening[0]}, "
            "also in /etc/hosts"
        )


def _is_loopback(address: str) -> bool:
    return Address(address, 0).is_loopback


def check_program(join: JoinFile, machine: Machine) -> None:
    """Check that the service's user can run Ottla and read its settings."""
    if (problem := machine.why_cannot_run_program()) is not None:
        raise CommandError(
            f"{join.server_name} is not installed, because the service could not start: {problem}"
        )


def check_service(machine: Machine, consequence: str) -> None:
    """Check that the service could start now. ``consequence`` says what is left undone."""
    if (problem := machine.why_cannot_start()) is not None:
        raise CommandError(f"{consequence}, because the service could not start: {problem}")


def check_time(join: JoinFile, now_ms: int) -> None:
    """Check the clock against the workstation's, and the certificates against the clock."""
    if (behind_ms := join.written_ms - now_ms) > CLOCK_DIFFERENCE_MAX_MS:
        raise CommandError(
            f"the clock of {join.server_name} is at least {duration(behind_ms)} behind the "
            "workstation's; synchronize both with NTP"
        )
    ends_ms = expiry_ms(next(iter(join.credentials.values())).encode())
    if ends_ms <= now_ms:
        raise CommandError(
            f"the certificates in the join file expired on {day(ends_ms)}; check the clock of "
            f"{join.server_name}, or repeat the plan on the workstation and use the new file"
        )


def check_clock_of_peer(name: str, peer: str, ahead_ms: float) -> None:
    """Check how far this server's clock is ahead of another's."""
    if abs(ahead_ms) > CLOCK_DIFFERENCE_MAX_MS:
        raise CommandError(
            f"the clock of {name} is {duration(abs(ahead_ms))} "
            f"{'ahead of' if ahead_ms > 0 else 'behind'} that of {peer}; synchronize both with NTP"
        )


def brokers_with_data(join: JoinFile, layout: Layout) -> list[int]:
    """Return the brokers that have a data directory, after checking that they are this server's."""
    for file in (layout.data / META_PROPERTIES_FILE, layout.configuration / "ottla.toml"):
        if file.exists():
            raise CommandError(
                f"{file} belongs to a broker that was installed by hand; keep managing that "
                "cluster by hand, or use an empty server"
            )
    found: list[int] = []
    for directory in sorted(layout.data.glob(f"{BROKER_NAME_PREFIX}*")):
        if (meta := read_meta_properties(PosixFileSystem(), directory)) is None:
            continue
        is_other_cluster = meta.cluster_id not in {"", join.cluster.cluster_id}
        if is_other_cluster or server_number(meta.node_id) != join.server.number:
            whose = "another cluster" if is_other_cluster else "another or a removed server"
            raise CommandError(
                f"{directory} has the data of {whose}; use the join file that belongs to it, or "
                f"stop the service ottla-server and empty {layout.data}"
            )
        found.append(meta.node_id)
    return found


def check_has_data(installation: Installation, layout: Layout) -> None:
    """Check that each broker has its data directory, because none may start with an empty one."""
    for directory in map(layout.directory, installation.broker_ids):
        try:
            (directory / META_PROPERTIES_FILE).stat()
        except PermissionError:
            raise not_writable(directory, layout) from None
        except OSError:
            raise CommandError(
                f"the data in {directory} is missing; mount its disk or, if that is permanently "
                "lost, install this server's join file with --replace"
            ) from None


def not_writable(path: Path, layout: Layout) -> CommandError:
    """Return the error for data that the service may not change."""
    return CommandError(
        f"the user {USER} cannot write to {path}; if its disk is mounted read-only, repair that, "
        f"or else run: sudo chown -R {USER}: {layout.data} && sudo chmod -R u+rwX {layout.data}"
    )


def check_ports(installation: Installation, layout: Layout, new_brokers: Collection[int]) -> None:
    """Check that the ports of brokers that do not run yet are free."""
    rows = [
        broker_addresses(installation, layout, port)
        for port in (GRPC_PORT, REPLICATION_PORT, HTTP_PORT, KAFKA_PORT)
    ]
    rows.append([rows[0][0]._replace(port=REGISTRY_PORT_DEFAULT)])
    for row in rows:
        for broker_id, address in zip(installation.broker_ids, row, strict=False):
            try:
                if broker_id in new_brokers:
                    check_port(Endpoint("server", address))
            except CommandError as error:
                reason = getattr(error.__cause__, "strerror", "")
                raise CommandError(
                    f"cannot listen on {address} ({reason}); stop the program that uses "
                    f"the port, which 'ss -ltnp' shows, or check listen.host in {layout.settings}"
                ) from error


def check_disk(machine: Machine) -> None:
    """Measure the data disk's sync time, which every acknowledged write waits for."""
    time_ms = machine.sync_time_ms()
    found = f"the disk of {machine.layout.data} takes {time_ms:,.1f} ms to sync a write"
    if time_ms > SYNC_MAX_MS:
        raise CommandError(f"{found}, which is too slow for a cluster; mount a faster disk there")
    slow = "; producers wait at least that long, so prefer an SSD" if time_ms > SYNC_SLOW_MS else ""
    say(found + slow)
