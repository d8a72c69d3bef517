"""Large messages cross a kernel's traffic shaper, whose short queue drops packets.

Each case runs this file as a program, in a network namespace of its own.
"""

import asyncio
import subprocess
import sys

import pytest

from tests.client.transports.clients import Transport
from tests.client.transports.test_links import transfer
from tests.support.repository import ROOT

pytestmark = [pytest.mark.faults, pytest.mark.timeout(120)]

SIZE_BYTES = 1_000_000


def in_shaped_network(queue_bytes, *command):
    shaper = f"tc qdisc add dev lo root tbf rate 1mbit burst 3000 limit {queue_bytes}"
    script = f'ip link set lo up mtu 1500 gso_max_size 1500 && {shaper} && "$@" && tc -s qdisc'
    arguments = ["unshare", "--net", "sh", "-c", script, "sh", *command]
    root = ROOT
    return subprocess.run(arguments, cwd=root, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("name", ["grpcio", "sockets"])
@pytest.mark.parametrize("queue_bytes", [6_000, 300_000], ids=["lossy", "bloated"])
def test_large_messages_cross_a_shaped_link(name, queue_bytes):
    if sys.platform != "linux" or in_shaped_network(queue_bytes, "true").returncode:
        pytest.skip("needs root, network namespaces and tc")

    ended = in_shaped_network(queue_bytes, sys.executable, "-m", __name__, name)

    assert ended.returncode == 0, ended.stderr
    assert queue_bytes > 10_000 or "dropped 0," not in ended.stdout


async def main(transport):
    async with transport.grpc_server() as port:
        for direction in ("up", "down"):
            async with transport.client(port) as client:
                assert await transfer(client, direction, SIZE_BYTES) == SIZE_BYTES


if __name__ == "__main__":
    asyncio.run(main(Transport(sys.argv[1], None)))
