"""Every setting, where it comes from, and its checks.

Read in this order:

* ``topic_setting.py``: one row of the table in ``topic_settings.py``. ``resolved_settings.py`` has
  a topic's settings as typed values.
* ``brokers``: the same for brokers and groups.
* ``quantities.py``, ``points_in_time.py``, ``addresses.py`` and ``text.py`` parse what people type.
"""
