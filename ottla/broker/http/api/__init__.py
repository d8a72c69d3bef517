"""Publish and Subscribe as JSON over HTTP. This package only translates to the services.

Read in this order:

* ``routes.py`` and ``messages.py``: what can be requested. ``openapi.py`` documents both.
* ``publishing.py`` and ``subscribing.py`` handle it, between ``decoding.py`` and ``encoding.py``.
* ``converting.py`` applies schemas. ``keys`` and ``registry`` are further APIs.
"""
