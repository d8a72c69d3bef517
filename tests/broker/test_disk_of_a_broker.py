"""A broker as production makes it syncs what it acknowledges, unless it is ephemeral.

The system calls are watched by Python's own profiler: nothing takes their place.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType

import grpc
import pytest

from ottla.broker.lifecycle import Broker
from ottla.common.config.brokers.broker_config import broker_config
from ottla.v1 import cluster_pb2, cluster_pb2_grpc, log_pb2_grpc
from tests.broker.grpc.running_broker import produce
from tests.support.batches import batch


@contextmanager
def system_calls_of_new_threads() -> Iterator[list[str]]:
    """Note the names of functions written in C that threads call which start inside."""
    called: list[str] = []

    def note(frame: FrameType, event: str, function: object) -> None:
        if event == "c_call":
            called.append(getattr(function, "__name__", ""))

    threading.setprofile(note)
    try:
        yield called
    finally:
        threading.setprofile(None)


@pytest.mark.extended
@pytest.mark.parametrize("ephemeral", [False, True])
async def test_what_is_acknowledged_was_synced_unless_the_broker_is_ephemeral(
    tmp_path: Path, *, ephemeral: bool
) -> None:
    values = {
        "grpc.listen": "127.0.0.1:0",
        "http.listen": "127.0.0.1:0",
        "listeners": "PLAINTEXT://127.0.0.1:0",
        "log.dir": str(tmp_path / "data"),
        "log.ephemeral": str(ephemeral).lower(),
    }
    with system_calls_of_new_threads() as called:
        broker = Broker(broker_config(values))
        await broker.start()
        async with grpc.aio.insecure_channel(str(broker.grpc_address)) as channel:
            await cluster_pb2_grpc.ClusterStub(channel).GetMetadata(
                cluster_pb2.GetMetadataRequest(topics=["web"], allow_auto_creation=True)
            )
            called.clear()
            answer = await log_pb2_grpc.LogStub(channel).Produce(produce((0, batch())))
            synced = "fdatasync" in called
        await broker.stop()

    assert answer.partitions[0].base_offset == 0
    assert synced != ephemeral
