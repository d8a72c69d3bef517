"""The gateway is an address, or it is not known."""

import ipaddress

from ottla.common.runtime.network import default_gateway


def test_gateway_is_an_address_or_unknown() -> None:
    gateway = default_gateway()

    assert gateway is None or ipaddress.IPv4Address(gateway)
