"""Information about this machine's network."""

import ipaddress
from pathlib import Path
from typing import Final

_ROUTES: Final = Path("/proc/net/route")


def default_gateway() -> str | None:
    """Return the IPv4 address by which other networks are reached; ``None`` if it is not known.

    Only Linux is asked, from memory of the kernel; elsewhere it is never known.
    """
    try:
        lines = _ROUTES.read_text().splitlines()[1:]
    except OSError:
        return None
    for line in lines:
        _, destination, gateway, *_ = line.split()
        if int(destination, 16) == 0:
            return str(ipaddress.IPv4Address(int(gateway, 16).to_bytes(4, "little")))
    return None
