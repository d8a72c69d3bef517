"""A proxy on loopback that delays every request, as the distance to a cloud's store would.

    python -m benchmarks.delaying_proxy TARGET_PORT DELAY_MS

It prints its port. Responses are passed on by the kernel, so that it costs little CPU time. It is
meant for downloads: each piece of an upload would be delayed again.
"""

import os
import socket
import sys
import threading
import time
from contextlib import suppress
from fcntl import F_SETPIPE_SZ, fcntl
from typing import Final

HOST: Final = "127.0.0.1"
_PIECE_BYTES: Final = 1 << 20


def _requests(client: socket.socket, server: socket.socket, delay_s: float) -> None:
    with suppress(OSError):
        while request := client.recv(_PIECE_BYTES):
            time.sleep(delay_s)
            server.sendall(request)
        server.shutdown(socket.SHUT_WR)


def _serve(client: socket.socket, target_port: int, delay_s: float) -> None:
    reading, writing = os.pipe()
    fcntl(writing, F_SETPIPE_SZ, _PIECE_BYTES)
    with suppress(OSError), client, socket.create_connection((HOST, target_port)) as server:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=_requests, args=(client, server, delay_s), daemon=True).start()
        while left := os.splice(server.fileno(), writing, _PIECE_BYTES):
            while left:
                left -= os.splice(reading, client.fileno(), left)
        client.shutdown(socket.SHUT_RDWR)
    os.close(reading)
    os.close(writing)


def main() -> None:
    """Serve until killed."""
    target_port, delay_ms = map(int, sys.argv[1:])
    with socket.create_server((HOST, 0)) as listener:
        print(listener.getsockname()[1], flush=True)
        while True:
            arguments = listener.accept()[0], target_port, delay_ms / 1000
            threading.Thread(target=_serve, args=arguments, daemon=True).start()


if __name__ == "__main__":
    main()
