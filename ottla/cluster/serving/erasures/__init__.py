"""Starts erasures (:mod:`ottla.model.erasures`), and reports on them.

``service.py`` serves the requests. ``selections.py`` hashes the keys and values of a new erasure,
and ``reach.py`` finds the offsets to which it applies. ``copies.py`` serves the copies outside the
brokers, and ``status.py`` turns their reports and the brokers' holdings into a status.
"""
