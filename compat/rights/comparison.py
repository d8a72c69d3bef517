"""Sends a probe to a server as every user, and finds where two servers differ."""

import zlib
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from compat.rights.messages import outcome
from compat.rights.probes import SECRETS, Probe
from compat.rights.server import Server
from compat.rights.users import NOBODY
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.codec import is_supported

_DISCONNECTED: Final = frozenset({"disconnected"})

Outcomes = Mapping[tuple[str, int], frozenset[str]]
"""By user and version."""


class Difference(NamedTuple):
    """The parts of an outcome that only one server has; ``-`` for none."""

    kafka: str
    ottla: str


def shared_versions(probe: Probe, *servers: Server) -> list[int]:
    """Return the versions of a probe that all servers serve."""
    return [
        version
        for version in probe.versions
        if is_supported(ApiKey[probe.api], version)
        and all(version in server.versions.get(probe.api, ()) for server in servers)
    ]


def outcomes(server: Server, probe: Probe, versions: Sequence[int]) -> Outcomes:
    """Send the oldest and the newest version as every user, and all as the user without rights."""
    found = {}
    usual = {version: probe.request(version, server.topic_ids) for version in versions}
    is_usual = probe.before is None and not any("{}" in name for name in probe.names.values())
    for user in probe.users:
        for version in versions if user is NOBODY else sorted({versions[0], versions[-1]}):
            if probe.before is not None:
                probe.before(server)
            unique = f"{user.name}-{version}-{zlib.crc32(probe.name.encode())}"
            request = (
                usual[version] if is_usual else probe.request(version, server.topic_ids, unique)
            )
            if request is not None:
                response = server.send(user.name, request, version)
                found[user.name, version] = (
                    _DISCONNECTED if response is None else outcome(request, response, SECRETS)
                )
    return found


def differences(kafka: Outcomes, ottla: Outcomes) -> dict[Difference, list[str]]:
    """Return each difference with the users and versions that have it."""
    found = defaultdict(list)
    for (user, version), theirs in kafka.items():
        if theirs != (ours := ottla[user, version]):
            only = (" ".join(sorted(each)) or "-" for each in (theirs - ours, ours - theirs))
            found[Difference(*only)].append(f"{user} v{version}")
    return dict(found)
