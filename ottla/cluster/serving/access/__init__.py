"""Authorization: wrappers of the services that first check the caller's permissions.

Read in this order:

* ``authorizer.py`` makes one decision.
* ``service.py`` puts every service behind a wrapper. ``records.py`` has typical ones.
* ``dead_letters.py`` and ``markers.py``: where a permission for the request alone would not be
  enough.
"""
