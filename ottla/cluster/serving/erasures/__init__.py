"""Starts erasures (:mod:`ottla.model.erasures`), and reports on them.

``service.py`` serves the requests, ``reach.py`` finds the offsets to which a new erasure applies,
and ``status.py`` turns the brokers' holdings into a status.
"""
