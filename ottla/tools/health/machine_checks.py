"""Checks of machines: clocks, files, memory, and whether clients reach the brokers."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from ottla.common.compiled import HOW_TO_COMPILE
from ottla.common.config.addresses import Address
from ottla.model.wording import as_size, duration, named
from ottla.tools.health.confirmation_checks import wrong_clocks
from ottla.tools.health.facts import NO_RESPONSE, Endpoint, Facts
from ottla.tools.health.finding import Finding, Severity
from ottla.tools.health.plan_checks import plan_name

CLOCK_DIFFERENCE_MAX_MS: Final = 1_000
"""Time stamps, retention and certificates go by clocks; half a second is usual without NTP."""

_OPEN_THE_PORTS: Final = (
    "Open these ports in the firewalls, and forward them if the server is behind NAT. If only a "
    "private network is meant to reach them, repeat this check there, such as on a server as root."
)

OPEN_FILES_SHARE_MAX: Final = 0.8
OPEN_FILES_SHARE_HIGH: Final = 0.4
OPEN_FILES_FEW: Final = 4_096
"""Connections get half of them, logs a quarter."""

MEMORY_LEFT_SHARE_MIN: Final = 0.05
SWAP_USED_SHARE_MAX: Final = 0.1
"""The most swap space that should be in use, as a share of the machine's memory."""

GRPC: Final = "gRPC"
"""Among the names of listeners."""

_VOLATILE: Final = {"tmpfs": "memory", "ramfs": "memory", "overlay": "the container's own layer"}
_NETWORKED: Final = frozenset(("nfs", "nfs4", "cifs", "smb3", "smbfs", "9p", "fuse.sshfs"))


def check_clocks(facts: Facts) -> Iterator[Finding]:
    """Compare the clocks of brokers with this machine's, allowing for the round trip."""
    ahead: dict[int, float] = {}
    for broker_id, answer in facts.answers.items():
        machine = answer.broker.machine
        if machine is None or not machine.now_ms:
            continue
        difference_ms = machine.now_ms - (answer.asked_at_ms + answer.answered_at_ms) / 2
        doubt_ms = (answer.answered_at_ms - answer.asked_at_ms) / 2
        if abs(difference_ms) - doubt_ms > CLOCK_DIFFERENCE_MAX_MS:
            ahead[broker_id] = difference_ms
    if not ahead:
        return
    remedy = "Synchronize all machines with the same NTP servers."
    spread_ms = max(ahead.values()) - min(ahead.values())
    if len(ahead) == len(facts.answers) > 1 and spread_ms < CLOCK_DIFFERENCE_MAX_MS:
        difference_ms = next(iter(ahead.values()))
        yield Finding(
            severity=Severity.WARNING,
            check="clocks",
            problem=f"The clock of this machine is {duration(abs(difference_ms))} "
            f"{'behind' if difference_ms > 0 else 'ahead of'} those of all brokers.",
            remedy=remedy,
        )
        return
    outvoted = wrong_clocks(facts)  # which have a finding of their own
    for broker_id, difference_ms in sorted(ahead.items()):
        if broker_id in outvoted:
            continue
        yield Finding(
            severity=Severity.WARNING,
            check="clocks",
            broker_id=broker_id,
            problem=f"The clock of broker {broker_id} is {duration(abs(difference_ms))} "
            f"{'ahead of' if difference_ms > 0 else 'behind'} this machine's.",
            remedy=remedy,
        )


def check_open_files(facts: Facts) -> Iterator[Finding]:
    """Look at how many files and connections each broker has, and may have."""
    for broker_id, answer in sorted(facts.answers.items()):
        machine = answer.broker.machine
        if machine is None or not machine.open_files_max:
            continue
        used, most = machine.open_files, machine.open_files_max
        remedy = (
            "Raise the hard limit where the broker is started (LimitNOFILE in systemd, --ulimit "
            "nofile in Docker, or limits.conf), and restart it."
        )
        if used > OPEN_FILES_SHARE_MAX * most:
            yield Finding(
                severity=Severity.ERROR,
                check="open files",
                broker_id=broker_id,
                problem=f"Broker {broker_id} has {used:,} of {most:,} files and connections open.",
                remedy=remedy,
            )
        elif used > OPEN_FILES_SHARE_HIGH * most:
            yield Finding(
                severity=Severity.WARNING,
                check="open files",
                broker_id=broker_id,
                problem=f"Broker {broker_id} has {used:,} of {most:,} files and connections open; "
                f"it refuses Kafka connections beyond {most // 2:,}.",
                remedy=remedy,
            )
        elif most < OPEN_FILES_FEW:
            yield Finding(
                severity=Severity.WARNING,
                check="open files",
                broker_id=broker_id,
                problem=f"Broker {broker_id} may open only {most:,} files and connections.",
                remedy=remedy,
            )


def check_file_systems(facts: Facts) -> Iterator[Finding]:
    """Find data that a restart would lose, and network file systems."""
    for broker_id, answer in sorted(facts.answers.items()):
        kind = "" if answer.broker.machine is None else answer.broker.machine.file_system
        if kind in _VOLATILE:
            yield Finding(
                severity=Severity.WARNING,
                check="file systems",
                broker_id=broker_id,
                problem=f"Broker {broker_id} keeps its data in {_VOLATILE[kind]} ({kind}): the "
                "data "
                f"is gone with {'the container' if kind == 'overlay' else 'the next restart'}.",
                remedy="Put the data directory on a persistent volume or disk.",
            )
        elif kind in _NETWORKED:
            yield Finding(
                severity=Severity.WARNING,
                check="file systems",
                broker_id=broker_id,
                problem=f"Broker {broker_id} keeps its data on a network file system ({kind}), "
                "whose locks and syncs may be unreliable.",
                remedy="Put the data directory on a disk of the machine or a block device.",
            )


def check_shared_disks(facts: Facts) -> Iterator[Finding]:
    """Find clusters that lose every replica with one disk."""
    disks = [
        (machine.machine_id, machine.disk)
        for answer in facts.answers.values()
        if (machine := answer.broker.machine) is not None and machine.disk and machine.machine_id
    ]
    if 1 < len(disks) == len(facts.cluster.brokers) and len(set(disks)) == 1:
        yield Finding(
            severity=Severity.NOTE,
            check="disks",
            problem=f"All {len(disks)} brokers keep their data on one disk, so all replicas are "
            "lost with it.",
            remedy="For data that matters, run each broker on a machine or disk of its own.",
        )


def check_memory(facts: Facts) -> Iterator[Finding]:
    """Look at free memory, and swap."""
    seen = set()
    for broker_id, answer in sorted(facts.answers.items()):
        machine = answer.broker.machine
        if machine is None or not machine.memory_bytes or machine.machine_id in seen:
            continue
        seen.add(machine.machine_id or str(broker_id))
        if 0 < machine.available_memory_bytes < MEMORY_LEFT_SHARE_MIN * machine.memory_bytes:
            yield Finding(
                severity=Severity.WARNING,
                check="memory",
                problem=f"The machine of broker {broker_id} has "
                f"{as_size(machine.available_memory_bytes)} of memory left.",
                remedy="Stop other programs there, or give it more memory.",
            )
        if machine.used_swap_bytes > SWAP_USED_SHARE_MAX * machine.memory_bytes:
            yield Finding(
                severity=Severity.WARNING,
                check="memory",
                problem=f"The machine of broker {broker_id} has swapped "
                f"{as_size(machine.used_swap_bytes)} of memory to disk, which stalls brokers.",
                remedy="Give it more memory, or stop other programs there.",
            )


def check_compiled(facts: Facts) -> Iterator[Finding]:
    """Find brokers that were installed without a C compiler."""
    brokers = [
        broker_id
        for broker_id, answer in sorted(facts.answers.items())
        if answer.broker.machine is not None and answer.broker.machine.is_interpreted
    ]
    if brokers:
        yield Finding(
            severity=Severity.NOTE,
            check="compiled code",
            problem="These brokers handle records with interpreted code, which makes gRPC, HTTP, "
            f"compaction and erasures slower: {named(brokers)}.",
            remedy=f"On their machines, {HOW_TO_COMPILE}. Then restart the brokers.",
        )


def check_addresses(facts: Facts) -> Iterator[Finding]:
    """Find addresses that brokers advertise and clients here cannot use."""
    serving = {each.broker_id for each in facts.cluster.brokers if not each.is_fenced}
    is_remote = not any(_is_loopback(each.host) for each in facts.bootstrap)
    failed: dict[str, list[Endpoint]] = defaultdict(list)
    reached: set[int] = set()
    for endpoint in facts.endpoints:
        if endpoint.broker_id not in serving:
            continue
        if endpoint.address in facts.bootstrap:
            continue  # the user says that it is right; a broker that is not there is reported
        if endpoint.failure == NO_RESPONSE and endpoint.broker_id in facts.saturated_brokers:
            continue  # its queue of new connections may be full
        if endpoint.failure or (is_remote and _is_loopback(endpoint.address.host)):
            failed[endpoint.listener].append(endpoint)
        elif endpoint.listener != GRPC:
            reached.add(endpoint.broker_id)
    for listener, endpoints in failed.items():
        first = endpoints[0]
        addresses = named([str(each.address) for each in endpoints])
        # Others may be meant for other networks, as in docker-compose.yml.
        is_other_network = listener != GRPC and all(e.broker_id in reached for e in endpoints)
        if is_remote and _is_loopback(first.address.host):
            reason = "which is the client's own machine, not the broker's"
        else:
            reason = f"which this machine cannot reach ({first.failure})"
        remedy, command = _remedy_for(facts, first, is_other_network=is_other_network)
        yield Finding(
            severity=Severity.NOTE if is_other_network else Severity.ERROR,
            check="addresses",
            problem=f"Clients of {listener} are told to find broker "
            f"{named([each.broker_id for each in endpoints])} at {addresses}, {reason}.",
            remedy=remedy,
            command=command,
        )


def _remedy_for(facts: Facts, wrong: Endpoint, *, is_other_network: bool) -> tuple[str, str]:
    """Return the remedy for an address that clients cannot use, and its command."""
    if is_other_network:
        return "No action is needed if that listener is for another network.", ""
    if plan_name(facts) is not None:  # its brokers always advertise the name of their server
        return _OPEN_THE_PORTS, ""
    setting = "grpc.advertised" if wrong.listener == GRPC else "advertised.listeners"
    example = "HOST:PORT" if wrong.listener == GRPC else _advertised_listeners(facts, wrong)
    remedy = (
        "If the broker runs and is not overloaded, add this setting to its others, with a HOST "
        "that clients reach."
    )
    return remedy, f"ottla broker --set {setting}={example}"


def _advertised_listeners(facts: Facts, wrong: Endpoint) -> str:
    """Return a broker's setting with a placeholder for one host; its other listeners stay."""
    addresses = {
        each.listener: str(each.address)
        for each in facts.endpoints
        if each.broker_id == wrong.broker_id and each.listener != GRPC
    }
    addresses[wrong.listener] = f"HOST:{wrong.address.port}"
    return ",".join(f"{name}://{address}" for name, address in addresses.items())


def _is_loopback(host: str) -> bool:
    return Address(host, 0).is_loopback
