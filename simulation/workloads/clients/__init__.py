"""The clients of a simulated cluster, which record what they send and receive for the checks.

Read in this order:

* ``conversation.py`` has the requests, and ``values.py`` the records.
* ``producers_consumers.py``: the plain clients of every seed.
* ``applications.py``: clients that are one coroutine, such as ``transactional_producer.py``,
  ``members.py`` and ``share_workers.py``.
* ``admin_client.py`` connects the production client, as ``key_clients.py`` and
  ``mirror_clients.py`` need it.
"""
