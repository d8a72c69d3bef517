"""Every setting, where it comes from, and its checks.

Read in this order:

* ``broker_setting.py`` and ``values.py``: one row of the table in ``settings.py``. Most modules
  that end in ``_settings`` add the rows of one feature.
* ``sources.py`` reads a broker's settings, and ``broker_config.py`` checks them as a whole.
* ``topic_setting.py``, ``topic_settings.py`` and ``resolved_settings.py``: the same for topics.
  ``setting_rules.py`` has the rules between settings.
"""
