"""The service interfaces that both client protocols call, and their values.

Read in this order:

* ``services.py``: all that a broker offers, with the interfaces for records and groups.
* ``gate.py`` and ``access.py``: whether a request is served, and for whom.
* ``admin_requests.py``: what clients may ask of the controller. Each other module has one area.
"""
