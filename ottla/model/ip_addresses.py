"""Compares IP addresses by value: one address has many spellings."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network


def parse_address(text: str) -> IPv4Address | IPv6Address | None:
    """Return the address without brackets, zone or IPv4 mapping; ``None`` if it is not one."""
    bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    try:
        address = ip_address(bare.partition("%")[0] if ":" in bare else bare)
    except ValueError:
        return None
    return address.ipv4_mapped or address if isinstance(address, IPv6Address) else address


def parse_network(text: str) -> IPv4Network | IPv6Network | None:
    """Return a network in CIDR notation; ``None`` if it is not one."""
    try:
        return ip_network(text, strict=False) if text.rpartition("/")[2].isdecimal() else None
    except ValueError:
        return None


def covers(host: str, client: str) -> bool:
    """Return whether the host of a rule, which is an address or a network, has a client."""
    if "/" not in host:
        return canonical_host(host) == canonical_host(client)
    network, address = parse_network(host), parse_address(client)
    return network is not None and address is not None and address in network


def canonical_host(text: str) -> str:
    """Return the one spelling of an address that is compared; any other text stays as it is."""
    address = parse_address(text)
    return text if address is None else str(address)
