"""Runs the asyncio clients without grpcio and without a thread, inside other people's servers.

``channel`` and ``http2`` speak gRPC on an ordinary socket, which ``dialing`` opens. ``pace`` fits
transfers to the link, and ``statuses`` interprets responses. ``caller_loop`` is an event loop that
runs in whichever thread or greenlet waits for it, and ``local_client`` keeps one client on such a
loop. Retries, sequence numbers and errors remain those of the asyncio clients.

The tests in ``tests/client/transports`` are the contract that it shares with grpcio.
"""
