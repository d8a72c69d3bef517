"""Closes a server of asyncio without losing a connection that has just arrived."""

import asyncio


async def stop_listening(server: asyncio.Server) -> None:
    """Close ``server``. By then each accepted connection has been passed to its protocol.

    asyncio sets up a connection in the two iterations after it was accepted. If the server is
    closed in between, the connection stays open and unserved until the garbage is collected.
    """
    for listener in server.sockets:
        asyncio.get_running_loop().remove_reader(listener.fileno())
    try:
        await asyncio.sleep(0)  # The transports are created.
        await asyncio.sleep(0)  # Their protocols get `connection_made`.
    finally:
        server.close()
