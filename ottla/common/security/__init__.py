"""TLS, certificates, authentication and ACLs.

Read in this order:

* ``tls.py`` and ``certificate_files.py``: a broker's own certificate. ``peer.py`` and
  ``identity.py``: a client's.
* ``session.py`` and ``sasl.py``: a login, with ``scram.py``, ``passwords.py`` or ``tokens.py``.
* ``access.py``: what a user may do.
* ``broker_secret.py``: how brokers recognise each other.
"""
