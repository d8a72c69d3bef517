"""Compares IP addresses by value: one address has many spellings."""

from ipaddress import IPv4Address, IPv6Address, ip_address


def parse_address(text: str) -> IPv4Address | IPv6Address | None:
    """Return the address without brackets, zone or IPv4 mapping; ``None`` if it is not one."""
    bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    try:
        address = ip_address(bare.partition("%")[0] if ":" in bare else bare)
    except ValueError:
        return None
    return address.ipv4_mapped or address if isinstance(address, IPv6Address) else address


def canonical_host(text: str) -> str:
    """Return the one spelling of an address that is compared; any other text stays as it is."""
    address = parse_address(text)
    return text if address is None else str(address)
