"""The clients for programs without an event loop, with the same names, settings and guarantees.

    with Producer("127.0.0.1:7092") as producer:
        for line in lines:
            producer.send("web", line)

    with Consumer("web", auto_offset_reset="earliest") as consumer:
        for record in consumer:
            print(record.value)

The asyncio clients do the work, on an event loop in a thread that all blocking clients of the
process share. A client starts at first use, or at once with ``start``, and must be stopped. Ctrl-C
interrupts any wait and leaves the client usable. ``Keys`` needs neither that thread nor gRPC.

On Linux, the first client of a process starts gRPC as if ``GRPC_ENABLE_FORK_SUPPORT=0`` were set.
gRPC's fork handlers stay on if that variable is ``1`` or gRPC is already running. They also stay on
if another module has imported ``grpc``, the first client is a blocking ``Producer`` or ``Admin``,
and no ``Consumer`` or ``Worker`` exists yet.
"""

from ottla.client.blocking.admin import Admin
from ottla.client.blocking.consumer import Consumer, RebalanceListener
from ottla.client.blocking.keys import Keys
from ottla.client.blocking.producer import DeliveryHandle, Producer
from ottla.client.blocking.worker import Worker
from ottla.client.worker.job import Job

__all__ = [
    "Admin",
    "Consumer",
    "DeliveryHandle",
    "Job",
    "Keys",
    "Producer",
    "RebalanceListener",
    "Worker",
]
