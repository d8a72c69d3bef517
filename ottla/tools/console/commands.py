"""Shell commands that print what a page shows. Everything that users typed is quoted."""

import shlex
from collections.abc import Mapping, Sequence
from typing import Final

from ottla.client.addresses import GRPC_PORT_DEFAULT, Address
from ottla.common.record.filters import RecordFilter
from ottla.model.wording import iso_text_of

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
    program: Sequence[str],
    topic: str,
    partition: int,
    offset: int,
    registry_url: str = "",
    *,
    is_committed: bool = True,
) -> str:
    """Return the command that prints one record, with its key and headers."""
    place = ["--partition", str(partition), "--offset", str(offset), "--max", "1", "--json"]
    if not is_committed:  # or the command would print a later record
        place.append("--read-uncommitted")
    return _consume(program, topic, place + registry_option(registry_url))


def selection_commands(
    program: Sequence[str],
    topic: str,
    asked: Mapping[str, str],
    wanted: RecordFilter,
    *,
    newest: int,
    registry_url: str = "",
) -> tuple[str, str]:
    """Return the command that prints what a page of records selects, and one that exports it.

    ``asked`` has the parameters of the page's address, and ``wanted`` the times that they mean.
    """
    begin = asked["from"]
    options = ["--partition", asked["partition"]] if asked["partition"] else []
    options += [f"{option}={asked[name]}" for name, option in FILTERS.items() if asked[name]]
    if asked["find"] and not asked["case"]:
        options.append("--ignore-case")
    if wanted.until_ms is not None:
        options.append(f"--until={_time(wanted.until_ms)}")
    if asked["uncommitted"]:
        options.append("--read-uncommitted")
    options += registry_option(registry_url)
    if wanted.since_ms is not None:
        start = [f"--from-timestamp={_time(wanted.since_ms)}"]
    else:
        start = ["--offset", begin] if is_offset(begin) else ["--from-beginning"]
    shown = start if begin or wanted else ["--offset", f"-{newest}"]
    output = [f"--columns={asked['columns']}"] if asked["columns"] else []
    output.append(f"--output={topic}.csv")
    return (
        _consume(program, topic, [*shown, *options]),
        _consume(program, topic, [*start, *options, *output]),
    )


def _time(timestamp_ms: int) -> str:
    return iso_text_of(timestamp_ms) or str(timestamp_ms)


def is_offset(begin: str) -> bool:
    """Return whether a place to begin is an offset, and not a time in milliseconds."""
    return begin.isascii() and begin.isdecimal() and int(begin) < 10**12


def registry_option(url: str) -> list[str]:
    """Return the option that names another registry than the cluster's."""
    return ["--schema-registry", url] if url else []


def _consume(program: Sequence[str], topic: str, options: Sequence[str]) -> str:
    command = shlex.join([*program, "consume"])
    if topic.startswith("-"):
        return f"{command} {shlex.join(options)} -- {topic}"
    return f"{command} {topic} {shlex.join(options)}"
