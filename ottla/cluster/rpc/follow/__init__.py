"""``ottla.v1.Replication/Follow`` as gRPC on the event loop, without grpcio's threads.

Every write waits for one message of this call in each direction. Through grpcio, each would pass
two threads and a task, which costs more than the write itself.

Read in this order:

* ``framing.py``: HTTP/2 for a connection with one call, as a state machine.
* ``connection.py``: its shell, which is either end of the call.
* ``dialing.py``: a follower connects to its leader's replication port, or else to its gRPC port.
* ``port.py``: the replication port.
* ``servicer.py``: the leader's end on the gRPC port, which grpcio serves.
"""
