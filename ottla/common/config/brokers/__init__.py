"""The settings of brokers and groups. Applications import none of these.

Read in this order:

* ``broker_setting.py`` and ``values.py``: one row of the table in ``settings.py``. Most modules
  that end in ``_settings`` add the rows of one feature.
* ``sources.py`` reads a broker's settings, and ``broker_config.py`` checks them as a whole.
* ``setting_rules.py`` has the rules between the settings of topics, groups and brokers.
"""
