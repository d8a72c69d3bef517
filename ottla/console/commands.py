"""Shell commands that print what a page shows. Everything that users typed is quoted."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import Final

from ottla.client.addresses import GRPC_PORT_DEFAULT, Address

FILTERS: Final = {
    "key": "--key",
    "find": "--containing",
    "header": "--header",
    "field": "--field",
}
"""Parameters of the address of a page of records, and the options that do the same."""

_HERE: Final = frozenset({"127.0.0.1", "localhost", "::1"})
_ADDRESSES_MAX: Final = 3
"""One that responds is enough."""


def program_for(addresses: Sequence[Address], user: str, tls_arguments: Sequence[str]) -> list[str]:
    """Return ``ottla`` with the options that it needs to reach this cluster."""
    program = ["ottla"]
    is_default = any(each.host in _HERE and each.port == GRPC_PORT_DEFAULT for each in addresses)
    if not is_default:
        firsts = {each.host: each for each in reversed(addresses)}.values()
        spread = sorted(addresses, key=lambda each: each not in firsts)  # a server may be down
        program += ["--bootstrap", ",".join(map(str, spread[:_ADDRESSES_MAX]))]
    program += tls_arguments
    if user:
        program += ["--user", user]
    return program


def consume_record(
    program: Sequence[str], topic: str, partition: int, offset: int, registry_url: str = ""
) -> str:
    """Return the command that prints one record, with its key and headers."""
    place = ["--partition", str(partition), "--offset", str(offset), "--max", "1", "--json"]
    return _consume(program, topic, place + registry_option(registry_url))


def consume_selection(
    program: Sequence[str],
    topic: str,
    asked: Mapping[str, str],
    *,
    newest: int,
    partitions: int,
    registry_url: str = "",
) -> str:
    """Return the command that prints what a page of records shows, and what comes after it.

    ``asked`` has the parameters of the page's address.
    """
    begin, partition = asked["from"], asked["partition"]
    filters = [f"{option}={asked[name]}" for name, option in FILTERS.items() if asked[name]]
    if asked["find"] and not asked["case"]:
        filters.append("--ignore-case")
    if asked["until"]:
        filters.append(f"--until={asked['until']}")
    options = ["--partition", partition] if partition else []
    if begin == "start" or (filters and not begin):
        options.append("--from-beginning")
    elif is_offset(begin):
        options += ["--offset", begin]
    elif begin:
        options.append(f"--from-timestamp={begin}")
    else:
        options += ["--offset", f"-{newest}"]
    options += filters
    options += registry_option(registry_url)
    if not is_offset(begin) or partition:
        return _consume(program, topic, options)
    # Each partition has its own offsets, and the command takes one.
    if partitions == 1:
        return _consume(program, topic, ["--partition", "0", *options])
    command = _consume([*program], topic, options, before='--partition "$partition" ')
    return f"for partition in $(seq 0 {partitions - 1}); do {command}; done"


def is_offset(begin: str) -> bool:
    """Return whether a place to begin is an offset, and not a time in milliseconds."""
    return begin.isascii() and begin.isdecimal() and int(begin) < 10**12


def registry_option(url: str) -> list[str]:
    """Return the option that names another registry than the cluster's."""
    return ["--schema-registry", url] if url else []


def _consume(program: Sequence[str], topic: str, options: Sequence[str], before: str = "") -> str:
    command = shlex.join([*program, "consume"])
    if topic.startswith("-"):
        return f"{command} {before}{shlex.join(options)} -- {topic}"
    return f"{command} {topic} {before}{shlex.join(options)}"
