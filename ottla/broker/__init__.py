"""One broker: its three servers, and the order in which its components start and stop.

Read in this order:

* ``lifecycle.py``: the start and the stop.
* ``environment.py``: what differs between a real broker and a simulated one.
* ``wiring.py`` and ``control_wiring.py`` build the components, and ``service_wiring.py`` the
  services in front of them. Each module that ends in ``_parts`` wires one feature;
  ``publish_parts.py`` is a short example.
* ``storage.py``, ``stored_voters.py`` and ``joining.py``: the steps of a start that can fail or
  wait.
* ``loop_watch.py`` and ``dismissal.py``: how a broker that cannot serve sends its clients
  elsewhere.
* ``kafka``, ``grpc`` and ``http``: the servers, which translate requests into calls of services.
"""
