"""Says what a change would delete, or which guarantee it would end, before it is made.

Each function returns *stakes*: sentences with numbers, which the command line and the console show
before they ask. No stakes mean no question. What cannot be found out is a stake too.

* ``settings.py`` is the entry for the settings of topics, brokers and groups. ``topic_risks.py``
  has the rules for topics, and ``topic_records.py`` counts the records that they affect.
* ``partitions.py`` is for added partitions, and ``deletions.py`` for topics, groups and jobs.
"""
